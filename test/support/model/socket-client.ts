/** A client of rotunda.v1 that sends exactly what a test tells it, in either subprotocol. */
import { WebSocket } from 'ws'
import { MsgpackReader, MsgpackWriter } from '../../../src/common/encoding/msgpack.js'

// biome-ignore lint/suspicious/noExplicitAny: tests look into messages of any form
export type Said = Record<string, any>

export interface Closed {
  readonly code: number
  readonly reason: string
}

export class SocketClient {
  readonly socket: WebSocket
  readonly received: Said[] = []
  /** How many messages came in each frame. */
  readonly frames: number[] = []
  closed: Closed | undefined
  readonly #binary: boolean
  #wake: (() => void)[] = []
  #ids = 0

  constructor(port: number, protocol?: string, headers: Record<string, string> = {}) {
    this.#binary = protocol === 'rotunda.v1'
    this.socket = new WebSocket(`ws://127.0.0.1:${port}/v1/ws`, protocol === undefined ? [] : [protocol], {
      headers,
      perMessageDeflate: false,
    })
    this.socket.on('message', (frame: Buffer, isBinary: boolean) => {
      const messages = isBinary ? unpacked(frame) : [JSON.parse(frame.toString('utf8'))].flat()
      this.frames.push(messages.length)
      this.received.push(...messages)
      this.#stir()
    })
    this.socket.on('error', () => {})
    this.socket.on('close', (code, reason) => {
      this.closed = { code, reason: reason.toString('utf8') }
      this.#stir()
    })
  }

  /** Connects and waits for the hello. */
  static async open(
    port: number,
    protocol?: string,
    headers?: Record<string, string>,
  ): Promise<SocketClient> {
    const client = new SocketClient(port, protocol, headers)
    await client.until(() => client.received.length > 0)
    return client
  }

  #stir(): void {
    for (const wake of this.#wake.splice(0)) wake()
  }

  /** Waits until the condition holds or the connection closes. */
  async until(isSo: () => boolean): Promise<void> {
    while (!isSo() && this.closed === undefined) await new Promise<void>((wake) => this.#wake.push(wake))
  }

  async untilClosed(): Promise<Closed> {
    await this.until(() => false)
    return this.closed!
  }

  /** All in one frame. */
  send(...messages: Said[]): void {
    this.socket.send(
      this.#binary ? packed(...messages) : JSON.stringify(messages.length === 1 ? messages[0] : messages),
    )
  }

  /** The answer to one request. */
  async ask(request: Said): Promise<Said> {
    if (!('id' in request)) this.#ids += 1
    const id = request.id ?? this.#ids
    this.send({ id, ...request })
    return await this.answerTo(id)
  }

  async answerTo(id: number | null): Promise<Said> {
    const find = (): number => this.received.findIndex((one) => one.id === id && one.op === undefined)
    await this.until(() => find() >= 0)
    const [answer] = this.received.splice(find(), 1)
    if (answer === undefined) throw new Error(`closed without an answer: ${JSON.stringify(this.closed)}`)
    return answer
  }
}

export function packed(...messages: unknown[]): Buffer {
  const writer = new MsgpackWriter()
  for (const message of messages) writer.write(message)
  return Buffer.concat(writer.take())
}

export function unpacked(frame: Uint8Array): Said[] {
  const reader = new MsgpackReader(frame)
  const messages: Said[] = []
  while (!reader.done) messages.push(reader.read() as Said)
  return messages
}
