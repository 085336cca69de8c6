/** Lines of JSON into a file, which is there under its name when it is whole, or to standard output. */
import { rmSync } from 'node:fs'
import { open, realpath, rename, stat } from 'node:fs/promises'
import { PassThrough } from 'node:stream'
import { pipeline } from 'node:stream/promises'
import { createGzip } from 'node:zlib'
import { Fault } from '../ask.js'
import { naming } from '../surroundings.js'
import { print } from '../terminal.js'
import { lineOf } from './entry.js'
import type { Sink } from './sink.js'

const BATCH_LENGTH = 64 * 1024

export async function toLines(to: string): Promise<Sink> {
  const write = to === '-' ? { write: print, end: async () => {}, abandon: () => {} } : await file(to)
  let batch = ''
  const flush = async () => {
    const full = batch
    batch = ''
    if (full !== '') await write.write(full)
  }
  return {
    make: async (entry) => `${lineOf(entry)}\n`,
    async take(line) {
      batch += line
      if (batch.length >= BATCH_LENGTH) await flush()
    },
    async end() {
      await flush()
      await write.end()
    },
    abandon: write.abandon,
  }
}

async function file(to: string) {
  const there = await stat(to).catch(() => undefined)
  // A pipe or a device is written to as it is.
  const isPlace = there !== undefined && !there.isFile()
  const target = there === undefined ? to : await realpath(to)
  const partial = isPlace ? target : `${target}.partial`
  const handle = await open(partial, 'w').catch((error: NodeJS.ErrnoException) => {
    throw error.code === 'ENOENT' ? new Fault(`the directory of ${to} does not exist`) : error
  })
  const stream = handle.createWriteStream()
  const input = /\.gz$/i.test(to) ? createGzip() : new PassThrough()
  const done = pipeline(input, stream).catch((error) => {
    throw naming(error, to)
  })
  // A write that waits for room is never called back once the pipeline has failed.
  let failWrite: ((error: unknown) => void) | undefined
  done.catch((error) => failWrite?.(error))
  return {
    write: (text: string) =>
      new Promise<void>((resolve, reject) => {
        failWrite = reject
        input.write(text, (error) => resolve(error ? done : undefined))
      }),
    async end() {
      input.end()
      await done
      if (!isPlace) await rename(partial, target)
    },
    abandon() {
      if (!isPlace) rmSync(partial, { force: true })
    },
  }
}
