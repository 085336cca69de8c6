/** `rotunda atomic get|create|replace|delete|increment`: one request for an atomic key. */

import { Fault, UsageError } from '../../config/errors.js'
import type { Invocation, Settings } from '../../config/settings.js'
import { shownKey } from '../../io/plain-json.js'
import { ask, errorBody, type HttpRequest, type HttpResponse, refusal } from '../remote/http.js'
import { expiryOf, expirySentence, keyPath } from '../remote/keys.js'
import { hasKey } from '../remote/other-kind.js'
import { isInteractive, print, printJson, printLine } from '../terminal.js'
import { valueBytes } from './put.js'

type Request = Pick<HttpRequest, 'method' | 'query' | 'headers' | 'body'>

interface Answer extends HttpResponse {
  readonly version: number
  readonly expiresAt: string | undefined
}

export async function get(invocation: Invocation): Promise<number> {
  const answer = await askKey(invocation, { method: 'GET' })
  const { version, expiresAt, body, headers } = answer
  if (invocation.settings.json) {
    const contentType = headers['content-type']
    await printJson({ version, expiresAt: expiresAt ?? null, contentType, value: body.toString('base64') })
    return 0
  }
  await print(body)
  if (!isInteractive()) return 0
  if (body.at(-1) !== 0x0a) await print('\n')
  process.stderr.write(`${versionSentence(answer)}\n`)
  return 0
}

export function create(invocation: Invocation): Promise<number> {
  return put(invocation, { 'If-None-Match': '*' }, invocation.operands[2])
}

export function replace(invocation: Invocation): Promise<number> {
  return put(invocation, ifMatch(invocation), invocation.operands[3])
}

export async function remove(invocation: Invocation): Promise<number> {
  const { settings } = invocation
  const headers = { ...ifMatch(invocation), 'Rotunda-Operation': settings.operation }
  const { version } = await askKey(invocation, { method: 'DELETE', headers })
  if (settings.json) await printJson({ version })
  else if (isInteractive()) await printLine(`Deleted ${nameOf(invocation)}.`)
  return 0
}

export async function increment(invocation: Invocation): Promise<number> {
  const { settings, operands } = invocation
  const query = { increment: operands[2] ?? '1', ttl: settings.ttl?.toString() }
  const { body, version, expiresAt } = await askKey(invocation, { method: 'POST', query })
  if (settings.json) await printJson({ value: Number(body), version, expiresAt: expiresAt ?? null })
  else await printLine(body.toString())
  return 0
}

function ifMatch({ operands: [, , version] }: Invocation): Request['headers'] {
  if (/^[1-9]\d*$/.test(version!)) return { 'If-Match': `"${version}"` }
  throw new UsageError(
    `VERSION is a number, not ${JSON.stringify(version)}; "rotunda atomic get --json" shows it`,
  )
}

/** Prints the new version. A terminal gets a sentence. */
async function put(
  invocation: Invocation,
  condition: Request['headers'],
  argument: string | undefined,
): Promise<number> {
  const { settings } = invocation
  const answer = await askKey(invocation, {
    method: 'PUT',
    query: { ttl: settings.ttl?.toString() },
    headers: { ...condition, 'Content-Type': settings.contentType, 'Rotunda-Operation': settings.operation },
    body: await valueBytes(argument, settings.file, 'this command'),
  })
  const { version, expiresAt } = answer
  if (settings.json) await printJson({ version, expiresAt: expiresAt ?? null })
  else
    await printLine(
      isInteractive() ? `Stored ${nameOf(invocation)}. ${versionSentence(answer)}` : `${version}`,
    )
  return 0
}

function nameOf({ operands: [bucket, key] }: Invocation): string {
  return `the atomic key ${shownKey(bucket!, key!)}`
}

function versionSentence({ version, expiresAt }: Answer): string {
  return `Its version is ${version}.${expiresAt === undefined ? '' : ` ${expirySentence(expiresAt)}`}`
}

/** Throws Fault or UsageError for anything but a success. */
async function askKey(invocation: Invocation, request: Request): Promise<Answer> {
  const { settings, operands } = invocation
  const answer = await ask(settings.url, {
    ...request,
    path: keyPath('atomic', operands[0]!, operands[1]!, settings.key64),
    query: { ...request.query, timeout: settings.timeout?.toString() },
    timeoutMs: settings.timeout,
  })
  const version = Number(/"(\d+)/.exec(answer.headers.etag ?? '')?.[1])
  if (answer.status < 300 && version > 0 && answer.headers['rotunda-api'] !== undefined)
    return { ...answer, version, expiresAt: expiryOf(answer) }
  const fault = faultOf(answer, nameOf(invocation), settings)
  const isMissing = answer.status === 404 || (answer.status === 412 && answer.headers.etag === undefined)
  if (isMissing && (await hasKey('kv', operands[0]!, operands[1]!, settings)))
    fault.message += '; a plain key has that name, and "rotunda get" shows it'
  throw fault
}

function faultOf(answer: HttpResponse, name: string, { url, operation }: Settings): Error {
  const error = errorBody(answer)
  const { code, version, forgotten } = error ?? ({} as Record<string, unknown>)
  if (code === 'NOT_FOUND' && error?.reason !== 'no-route') return new Fault(`nothing is stored at ${name}`)
  if (code === 'CONDITION_FAILED') {
    const state = version === undefined ? 'is missing' : `is there, with the version ${version}`
    const fate =
      forgotten && operation
        ? 'an earlier attempt of this operation may have succeeded'
        : 'nothing was written'
    return new Fault(`${code}: ${name} ${state}; ${fate}`)
  }
  return refusal(answer, url)
}
