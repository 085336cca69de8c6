import type { PlatformSocket } from './platform.js'

/** One that never opens, and says why. */
export function refusedSocket(reason: string): PlatformSocket {
  const nothing = (): void => {}
  const socket = {
    received: nothing,
    closed: nothing,
    unsentBytes: 0,
    send: nothing,
    close: nothing,
    cut: nothing,
  }
  void Promise.resolve().then(() => (socket as PlatformSocket).closed(1006, reason))
  return socket
}
