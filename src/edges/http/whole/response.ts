/**
 * An answer to a request that came whole, with what its exchange needs of Node's `ServerResponse`, and the same bytes. Head and body leave in one write, and nobody is told of it
 * by events unless he asks.
 */
import { STATUS_CODES } from 'node:http'
import type { Edge } from '../../edge.js'
import { BREAKS_HEAD, httpDate } from '../header-text.js'
import type { Answer, EdgeSocket } from '../types.js'

export class WholeResponse implements Answer {
  shouldKeepAlive = true
  headersSent = false
  readonly #socket: EdgeSocket
  readonly #edge: Edge
  readonly #ended: () => void
  #head = ''
  #isEnded = false
  #atEnd: (() => void) | undefined

  /** `ended`: the answer has been given to the socket, which may still have to write it. */
  constructor(socket: EdgeSocket, edge: Edge, ended: () => void) {
    this.#socket = socket
    this.#edge = edge
    this.#ended = ended
  }

  get destroyed(): boolean {
    return this.#socket.destroyed
  }

  get writableFinished(): boolean {
    return this.#isEnded && this.#socket.writableLength === 0
  }

  destroy(): void {
    this.#socket.destroy()
  }

  writeHead(status: number, headers: readonly string[]): void {
    let head = `HTTP/1.1 ${status} ${STATUS_CODES[status]}\r\n`
    for (let at = 0; at < headers.length; at += 2) {
      const value = headers[at + 1]!
      if (BREAKS_HEAD.test(value)) throw new TypeError(`the header ${headers[at]} would break the head`)
      head += `${headers[at]}: ${value}\r\n`
    }
    const { bounds, clock } = this.#edge
    const goesOn = `keep-alive\r\nKeep-Alive: timeout=${Math.floor(bounds.keepAliveMs / 1000)}`
    this.#head = `${head}Date: ${httpDate(clock.wallMs())}\r\nConnection: ${this.shouldKeepAlive ? goesOn : 'close'}\r\n\r\n`
    this.headersSent = true
  }

  /** False: the client takes it slowly; `drain` tells when it has. */
  write(content: string | Uint8Array, encoding: BufferEncoding = 'utf8'): boolean {
    const socket = this.#socket
    const head = this.#head
    this.#head = ''
    if (head === '')
      return typeof content === 'string' ? socket.write(content, encoding) : socket.write(content)
    if (typeof content === 'string' && (encoding === 'latin1' || isAscii(content)))
      return socket.write(head + content, 'latin1')
    socket.cork()
    socket.write(head, 'latin1')
    const isTaken = typeof content === 'string' ? socket.write(content, encoding) : socket.write(content)
    socket.uncork()
    return isTaken
  }

  end(content: string | Uint8Array = '', encoding: BufferEncoding = 'utf8'): void {
    if (this.#isEnded) return
    if (content.length > 0 || this.#head !== '') this.write(content, encoding)
    this.#isEnded = true
    this.#atEnd?.()
    if (!this.shouldKeepAlive) this.#socket.destroySoon()
    this.#ended()
  }

  /** `close`: the client has taken the whole answer, or has gone. */
  once(event: 'drain' | 'close', then: () => void): void {
    const socket = this.#socket
    if (event === 'drain') {
      socket.once('drain', then)
      return
    }
    let isTold = false
    const tell = (): void => {
      if (isTold) return
      isTold = true
      socket.off('close', tell)
      then()
    }
    socket.on('close', tell)
    this.#atEnd = () => {
      if (socket.writableLength === 0) process.nextTick(tell)
      // Called when all before it has been written.
      else if (socket.writable) socket.write('', tell)
    }
    if (this.#isEnded) this.#atEnd()
  }
}

function isAscii(text: string): boolean {
  return Buffer.byteLength(text) === text.length
}
