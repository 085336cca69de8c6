/** A platform whose sockets are played by the test, in virtual time. Nothing runs by itself. */
import type { Platform, PlatformSocket } from '../../../src/client/platform.js'
import type { Fields } from '../../../src/client/transport/target.js'
import { MsgpackReader, MsgpackWriter } from '../../../src/common/encoding/msgpack.js'
import { Timeline } from '../node/storage/scripted-engine.js'

const LIMITS = { maxFrameBytes: 2 ** 21, maxValueBytes: 2 ** 20, maxInFlight: 1_024 }

export function frameOf(message: Fields): Buffer {
  const writer = new MsgpackWriter()
  writer.write(message)
  return Buffer.concat(writer.take())
}

export class PlayedSocket implements PlatformSocket {
  received: PlatformSocket['received'] = () => {}
  closed: PlatformSocket['closed'] = () => {}
  receiving = () => {}
  lookedUp = () => {}
  isLookingUp = false
  isClosing = false
  unsentBytes = 0
  readonly url: string
  readonly frames: Fields[][] = []
  /** How the client has ended it. */
  readonly ends: ('close' | 'terminate')[] = []

  constructor(url: string) {
    this.url = url
  }

  get host(): string {
    return new URL(this.url).hostname
  }

  get ops(): unknown[] {
    return this.frames.flat().map(({ op }) => op)
  }

  send(pieces: readonly Uint8Array[]): void {
    const frame: Fields[] = []
    for (const reader = new MsgpackReader(Buffer.concat(pieces)); !reader.done;)
      frame.push(reader.read() as Fields)
    this.frames.push(frame)
  }

  close(): void {
    this.ends.push('close')
  }

  terminate(): void {
    this.ends.push('terminate')
  }

  tell(message: Fields): void {
    this.received(frameOf(message))
  }

  /** The node is named after the host. */
  greet(fields: Fields = {}): void {
    this.tell({ op: 'hello', node: this.host, name: this.host, cluster: 'c', ...LIMITS, ...fields })
  }

  /** Answers the latest request with this op. */
  answer(op: string, reply: Fields = { status: 'ok' }): void {
    this.tell({ id: this.frames.flat().findLast((request) => request.op === op)!.id, ...reply })
  }
}

export function playedPlatform(fetch?: Platform['fetch']) {
  const time = new Timeline()
  const sockets: PlayedSocket[] = []
  const platform: Platform = {
    openSocket: (url) => sockets[sockets.push(new PlayedSocket(url)) - 1]!,
    later: (ms, work) => ({ cancel: time.scheduler.after(ms, work) }),
    afterTurn: time.scheduler.afterTurn,
    ...time.clock,
    random: () => 0.5,
    fetch: fetch ?? (() => Promise.reject(new Error('nothing may be fetched'))),
  }
  return { time, sockets, platform }
}
