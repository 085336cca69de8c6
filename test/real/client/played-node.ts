/** A client whose node is played by the test, for watches. */
import type { ExecutionContext } from 'ava'
import { Client, type ClientOptions } from '../../../src/client/client.js'
import { nodePlatform } from '../../../src/client/node-platform.js'
import type { Fields, Reply } from '../../../src/client/transport/target.js'
import { LocalTargets } from '../../../src/embedded/local-targets.js'
import { manualClock } from './client-world.js'

interface PlayedStream {
  readonly fields: Fields
  readonly send: (reply: Reply) => void
  creditBytes: number
  isClosed: boolean
}

/** Each stream gets the next list of answers at once. `isManual`: the client's timers follow `clock`. */
export function played(
  t: ExecutionContext,
  answers: Reply[][],
  options: ClientOptions = {},
  isManual = false,
) {
  const streams: PlayedStream[] = []
  const node = new LocalTargets(
    () => t.fail('a watch makes no calls'),
    (fields, send) => {
      const stream = { fields, send, creditBytes: 0, isClosed: false }
      for (const reply of answers[streams.push(stream) - 1] ?? []) send(reply)
      return {
        credit(bytes) {
          stream.creditBytes += bytes
        },
        close() {
          stream.isClosed = true
        },
      }
    },
  )
  const clock = manualClock()
  const db = new Client({ ...nodePlatform, ...(isManual && clock) }, node, options)
  t.teardown(() => db.close())
  return { db, streams, clock, bucket: db.bucket<string>('b', { codec: 'text' }) }
}

export const mark = (status: string, cursor: string) => ({ status, cursor }) as Reply
export const error = (code: string) => ({ status: 'error', code, message: 'played' }) as Reply

export function change(key: string, text = 'v'): Reply {
  const version = { value: Buffer.from(text), contentType: 'text/plain', meta: {}, writtenAt: '2026-01-02' }
  return { status: 'change', key, found: true, context: 'c', etag: text, versions: [version] }
}
