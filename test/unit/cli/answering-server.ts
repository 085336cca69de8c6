/** A plain HTTP server that answers commands as a node would, or would not, and what is expected of a command that cannot do its work. */
import { createServer, type IncomingMessage, type Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import type { ExecutionContext } from 'ava'
import type { Ended } from '../../support/processes/run.js'

export interface Asked {
  readonly method: string
  readonly url: string
  readonly headers: IncomingMessage['headers']
  readonly body: Buffer
}

export interface Reply {
  readonly status: number
  readonly headers?: Record<string, string>
  readonly body?: string | Uint8Array
}

/** A server that gives this reply to all, and tells what it was asked. */
export async function node(
  reply: Reply | ((path: string) => Reply),
): Promise<{ url: string; asked: Asked[]; server: Server }> {
  const asked: Asked[] = []
  const server = createServer(async (request, response) => {
    const parts: Buffer[] = []
    for await (const part of request) parts.push(part as Buffer)
    const { method = '', url = '', headers } = request
    asked.push({ method, url, headers, body: Buffer.concat(parts) })
    const { status, headers: head = {}, body } = typeof reply === 'function' ? reply(url) : reply
    response.writeHead(status, head).end(body)
  })
  // It ends with the tests that ask it.
  server.unref()
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  return { url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`, asked, server }
}

/** One line on standard error, nothing on standard output. */
export function isOneLine(t: ExecutionContext, ended: Ended, code: number, about: RegExp): void {
  t.is(ended.code, code, ended.stderr)
  t.is(ended.stdout.toString(), '')
  t.regex(ended.stderr, about)
  t.regex(ended.stderr, /^rotunda: [^\n]*\n$/)
}

/** As every answer of a node about a key that is there. */
export const ofNode = { 'Rotunda-Context': 'token' }
export const json = { 'Content-Type': 'application/json; charset=utf-8' }
export const errorBody = (code: string, numbers = {}) =>
  JSON.stringify({ error: { code, message: 'A sentence.', ...numbers } })
