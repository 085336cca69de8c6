/** The Platform for browsers, workers and other runtimes with a global `WebSocket`. */
import { encoder } from '../common/encoding/msgpack.js'
import { concatBytes } from './codecs.js'
import { ISOLATES_REQUESTS, type Platform, type PlatformSocket, refusedSocket } from './platform.js'

// Taken now, so that fake timers in a program's tests neither hold calls up nor time them out.
const { setTimeout, clearTimeout } = globalThis
const monotonicMs = performance.now.bind(performance)

function openSocket(url: string, protocol: string): PlatformSocket {
  try {
    return socketOf(new WebSocket(url, protocol))
  } catch (error) {
    // For example, an HTTPS page may not open an unencrypted socket.
    return refusedSocket((error as Error).message)
  }
}

function socketOf(webSocket: WebSocket): PlatformSocket {
  webSocket.binaryType = 'arraybuffer'
  const socket: PlatformSocket = {
    received: () => {},
    closed: () => {},
    get isClosing() {
      return webSocket.readyState > webSocket.OPEN
    },
    get unsentBytes() {
      return webSocket.bufferedAmount
    },
    send: (pieces) => webSocket.send(concatBytes(pieces) as Uint8Array<ArrayBuffer>),
    close: () => webSocket.close(1000),
    terminate: () => webSocket.close(),
  }
  webSocket.onmessage = ({ data }) =>
    socket.received(typeof data === 'string' ? encoder.encode(data) : new Uint8Array(data))
  // A close follows each error. Where `ws` stands in for WebSocket, an error without a listener ends the process.
  webSocket.onerror = () => {}
  webSocket.onclose = ({ code, reason }) =>
    socket.closed(code, reason || (code === 1006 ? 'it could not be reached, or the connection broke' : ''))
  return socket
}

export const browserPlatform: Platform = {
  openSocket,
  needsParts: true,
  later(ms, work) {
    const timer = setTimeout(work, ms)
    return { cancel: () => clearTimeout(timer) }
  },
  // A message arrives after this turn's microtasks and, unlike a timer, is not throttled in a hidden tab.
  afterTurn(work) {
    // jsdom and Cloudflare Workers have no channels.
    if (typeof MessageChannel === 'undefined') {
      void Promise.resolve().then(work)
      return
    }
    const { port1, port2 } = new MessageChannel()
    port1.addEventListener('message', () => {
      port1.close()
      work()
    })
    port1.start()
    port2.postMessage(undefined)
  },
  monotonicMs,
  wallMs: () => Date.now(),
  isolatesRequests: ISOLATES_REQUESTS,
  random: () => crypto.getRandomValues(new Uint32Array(1))[0]! / 2 ** 32,
  fetch: (url, request) => fetch(url, request),
}
