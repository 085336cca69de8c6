/**
 * A minimal HTTP client on a bare socket, because the load generator shares the cores with the servers. A keep-alive
 * connection has at most one request in flight, which is written straight into its buffer.
 */
import { connect, type Socket } from 'node:net'
import type { Values } from './workload.js'

const READ_BYTES = 64 * 1024

export class Connection {
  /** Called with each answer; it and its body are valid within the call only. */
  onAnswer: (answer: Answer) => void = () => {}
  /** Called once if the connection ends or receives invalid HTTP. */
  onBroken: (error: Error) => void = () => {}
  readonly #socket: Socket
  readonly #reader = new ResponseReader()

  private constructor(port: number) {
    const onread = { buffer: Buffer.allocUnsafeSlow(READ_BYTES), callback: this.#read.bind(this) }
    this.#socket = connect({ host: '127.0.0.1', port, noDelay: true, onread })
  }

  static open(port: number): Promise<Connection> {
    return new Promise((resolve, reject) => {
      const connection = new Connection(port)
      connection.#socket.once('connect', () => resolve(connection))
      connection.#socket.on('error', (error) => {
        reject(error)
        connection.onBroken(error)
      })
      connection.#socket.on('end', () => connection.onBroken(new Error('the server closed a connection')))
    })
  }

  /** `bytes` must not change before the answer is there. */
  send(bytes: Buffer): void {
    this.#socket.write(bytes)
  }

  close(): void {
    this.onBroken = () => {}
    this.#socket.destroy()
  }

  #read(count: number, buffer: Uint8Array): boolean {
    const chunk = Buffer.from(buffer.buffer, buffer.byteOffset, count)
    try {
      const answer = this.#reader.push(chunk)
      if (answer !== undefined) this.onAnswer(answer)
    } catch (error) {
      this.#socket.destroy()
      this.onBroken(error as Error)
    }
    return true
  }
}

/** Enough for request headers with the largest context that a server returns. */
export const HEAD_BUFFER_BYTES = 64 * 1024

interface Written {
  readonly bucket: string
  readonly key: number
  readonly version: number
  /** Empty for a blind write. */
  readonly context: string
}

/** Gives the length of the request in `out`. */
export function writeGet(out: Buffer, host: string, bucket: string, key: number): number {
  return out.write(`GET /v1/kv/${bucket}/${keyName(key)} HTTP/1.1\r\nHost: ${host}\r\n\r\n`, 0, 'latin1')
}

/** Gives the length of the request in `out`. */
export function writePut(out: Buffer, host: string, written: Written, values: Values): number {
  const { bucket, key, version, context } = written
  const contextField = context === '' ? '' : `Rotunda-Context: ${context}\r\n`
  const head =
    `PUT /v1/kv/${bucket}/${keyName(key)} HTTP/1.1\r\nHost: ${host}\r\n` +
    `Content-Type: application/octet-stream\r\nContent-Length: ${values.bytes}\r\n${contextField}\r\n`
  const headBytes = out.write(head, 0, 'latin1')
  values.write(key, version, out, headBytes)
  return headBytes + values.bytes
}

function keyName(key: number): string {
  return `key-${key}`
}

/**
 * The least of HTTP/1.1 that a load generator needs (RFC 9112): one answer at a time, with a Content-Length or without a body.
 * Whole answers are read in place; only one that arrives in pieces is copied together.
 */
export interface Answer {
  status: number
  /** Rotunda-Context, '' where there is none. */
  context: string
  /** Retry-After in seconds, 0 where there is none. */
  retryAfterSeconds: number
  /** Valid until the next call of `push`. */
  body: Buffer
}

const HEAD_END = Buffer.from('\r\n\r\n')
const NOTHING = Buffer.alloc(0)
/** A peer that sends a head larger than this is no HTTP server. */
const HEAD_BYTES = 128 * 1024
const ANSWER_BYTES = 64 * 1024 * 1024

export class ResponseReader {
  #pending: Buffer = NOTHING
  readonly #answer: Answer = { status: 0, context: '', retryAfterSeconds: 0, body: NOTHING }
  #headBytes = 0
  #bodyBytes = 0

  /** Returns the answer once it is complete, always in the same object. Throws on invalid HTTP. */
  push(chunk: Buffer): Answer | undefined {
    const bytes = this.#pending.length === 0 ? chunk : Buffer.concat([this.#pending, chunk])
    if (this.#headBytes === 0 && !this.#readHead(bytes)) return this.#wait(bytes, chunk)
    const end = this.#headBytes + this.#bodyBytes
    if (bytes.length < end) return this.#wait(bytes, chunk)
    if (bytes.length > end) throw new Error('more bytes than one answer to one request')
    this.#answer.body = bytes.subarray(this.#headBytes)
    this.#headBytes = 0
    this.#pending = NOTHING
    return this.#answer
  }

  /** `chunk` belongs to the socket, which will write over it. */
  #wait(bytes: Buffer, chunk: Buffer): undefined {
    this.#pending = bytes === chunk ? Buffer.from(chunk) : bytes
    return undefined
  }

  #readHead(bytes: Buffer): boolean {
    const end = bytes.indexOf(HEAD_END)
    if (end < 0) {
      if (bytes.length > HEAD_BYTES) throw new Error('the head of the answer has no end')
      return false
    }
    const head = bytes.toString('latin1', 0, end)
    if (!head.startsWith('HTTP/1.1 '))
      throw new Error(`no HTTP/1.1 answer: ${JSON.stringify(head.slice(0, 40))}`)
    this.#answer.status = Number(head.slice(9, 12))
    this.#answer.context = ''
    this.#answer.retryAfterSeconds = 0
    this.#bodyBytes = -1
    this.#readFields(head)
    this.#headBytes = end + HEAD_END.length
    if (this.#bodyBytes < 0) this.#bodyBytes = bodyWithoutLength(this.#answer.status)
    return true
  }

  #readFields(head: string): void {
    let start = head.indexOf('\r\n') + 2
    while (start > 1) {
      const next = head.indexOf('\r\n', start)
      this.#readField(head, start, next < 0 ? head.length : next)
      start = next + 2
    }
  }

  #readField(head: string, start: number, end: number): void {
    const colon = head.indexOf(':', start)
    const nameLength = colon - start
    if (nameLength !== 11 && nameLength !== 14 && nameLength !== 15 && nameLength !== 17) return
    const name = head.slice(start, colon).toLowerCase()
    if (name === 'content-length') this.#bodyBytes = bodyLength(head.slice(colon + 1, end))
    else if (name === 'rotunda-context') this.#answer.context = head.slice(colon + 1, end).trim()
    else if (name === 'retry-after') this.#answer.retryAfterSeconds = Number(head.slice(colon + 1, end))
    else if (name === 'transfer-encoding') throw new Error('chunked answers are not read here')
  }
}

function bodyLength(text: string): number {
  const length = Number(text)
  if (!Number.isInteger(length) || length < 0 || length > ANSWER_BYTES)
    throw new Error(`Content-Length ${text}`)
  return length
}

function bodyWithoutLength(status: number): number {
  if (status === 204 || status === 304) return 0
  throw new Error(`an answer ${status} without Content-Length`)
}
