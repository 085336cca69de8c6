import type { Platform, PlatformSocket } from '../../../src/client/platform.js'
import { operationNamed } from '../../../src/common/operations.js'
import { BinaryFormat } from '../../../src/server/websocket/formats.js'

/** Holds one direction of the connection that carries the first write. As in TCP, nothing is lost. */
export class HeldLine {
  writes = 0
  readonly #direction: 'request' | 'answer'
  #socket: PlatformSocket | undefined
  #waiting: (() => void)[] | undefined = []

  constructor(direction: 'request' | 'answer') {
    this.#direction = direction
  }

  on(platform: Platform): Platform {
    return {
      ...platform,
      openSocket: (...given) => this.#wrap(platform.openSocket!(...given) as PlatformSocket),
    }
  }

  release(): void {
    for (const pass of this.#waiting!) pass()
    this.#waiting = undefined
  }

  #wrap(far: PlatformSocket): PlatformSocket {
    const pass = (direction: string, work: () => void) =>
      this.#waiting && this.#socket === far && direction === this.#direction
        ? void this.#waiting.push(work)
        : work()
    const close = () => pass('request', () => far.terminate())
    const near: PlatformSocket = {
      ...{ received: () => {}, closed: () => {}, unsentBytes: 0, close, terminate: close },
      send: (pieces) => {
        const frame = Buffer.concat(pieces)
        // The first step of a clear deletes nothing.
        const isWrite = ({ op, cursor }: Record<string, unknown>) =>
          operationNamed(op)?.writes && (op !== 'clear' || cursor)
        if ([...new BinaryFormat().requests(frame, true)].map(Object).some(isWrite) && this.writes++ === 0)
          this.#socket = far
        pass('request', () => far.send([frame]))
      },
    }
    far.received = (frame) => pass('answer', () => near.received(frame))
    far.closed = (...given) => pass('answer', () => near.closed(...given))
    return near
  }
}
