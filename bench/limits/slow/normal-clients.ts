/** Ordinary clients: each writes and reads small values in turn, and now and then a large one, with a short pause between requests. */

import { Agent, request } from 'node:http'
import { createHistogram, type RecordableHistogram } from 'node:perf_hooks'
import { setTimeout as sleep } from 'node:timers/promises'
import { recordUs } from '../../../src/cli/commands/bench/histogram.js'

const CLIENTS = 8
const PAUSE_MS = 4
const SMALL = Buffer.alloc(1024, 's')
/** Above what is sent without being counted (limits.responseBytesCounted). */
const LARGE = Buffer.alloc(256 * 1024, 'l')
const LARGE_EVERY = 25

export interface Seen {
  readonly latency: RecordableHistogram
  readonly failures: readonly string[]
}

export class NormalClients {
  readonly #port: number
  readonly #agent = new Agent({ keepAlive: true, maxSockets: CLIENTS })

  constructor(port: number) {
    this.#port = port
  }

  close(): void {
    this.#agent.destroy()
  }

  async work(ms: number): Promise<Seen> {
    const seen = { latency: createHistogram(), failures: [] as string[] }
    const untilMs = performance.now() + ms
    await Promise.all(
      Array.from({ length: CLIENTS }, async (_, client) => {
        for (let turn = 0; performance.now() < untilMs; turn++) {
          await this.#one(client, turn, seen)
          await sleep(PAUSE_MS)
        }
      }),
    )
    return seen
  }

  async #one(
    client: number,
    turn: number,
    { latency, failures }: { latency: RecordableHistogram; failures: string[] },
  ): Promise<void> {
    const isLarge = turn % LARGE_EVERY < 2
    const path = `/v1/kv/others/${isLarge ? 'large' : 'small'}-${client}`
    const isWrite = turn % 2 === 0
    const startMs = performance.now()
    const answer = isWrite
      ? await this.ask('PUT', `${path}?replace=true`, isLarge ? LARGE : SMALL)
      : await this.ask('GET', path)
    if (!isLarge) recordUs(latency, (performance.now() - startMs) * 1000)
    if (answer !== (isWrite ? '204' : '200')) failures.push(`${isWrite ? 'PUT' : 'GET'} ${path}: ${answer}`)
  }

  /** The status, or why there was none. */
  ask(method: string, path: string, body?: Uint8Array): Promise<string> {
    return new Promise((resolve) => {
      const headers = body === undefined ? {} : { 'content-length': body.length }
      const asked = request(
        { host: '127.0.0.1', port: this.#port, agent: this.#agent, method, path, headers },
        (answer) => {
          answer.resume()
          answer.once('end', () => resolve(`${answer.statusCode}`))
          answer.once('error', (error) => resolve(error.message))
        },
      )
      asked.once('error', (error) => resolve(error.message))
      asked.end(body)
    })
  }
}
