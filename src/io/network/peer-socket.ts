import { connect, type Socket } from 'node:net'
import { TLSSocket } from 'node:tls'
import { WebSocket } from 'ws'
import { limits } from '../../common/limits.js'
import { coreOf } from '../../common/network/core-address.js'
import { sharedLookup } from '../../common/network/name-lookup.js'
import { PIECE_BYTES } from '../../wire/frame.js'
import type { Side } from './handshake.js'
import { bindingOf, dialEncrypted } from './tls.js'

/** The path of the peer WebSocket, optionally with the number of a process (core-address.ts). */
export const PEER_PATH = /^(\/\d{1,3})?\/peer$/

/** Why a connection ended, as a fixed name (counted), and in words (logged, told to the sink). */
export interface Ending {
  readonly cause: EndCause
  readonly text: string
  /** Node's code, if an error ended it. */
  readonly code?: string | undefined
}

export type EndCause =
  /** The other side closed it. */
  | 'remote'
  /** The network or the WebSocket protocol failed. */
  | 'broken'
  /** Bytes that are not this protocol. */
  | 'malformed'
  | 'deadline'
  | 'oversize'
  /** No byte came for too long, though we asked. */
  | 'silent'
  /** The other side took nothing for too long while bytes waited. */
  | 'stalled'
  /** A newer connection of the same two nodes took its place. */
  | 'replaced'
  /** The node that owns this network asked for it. */
  | 'dropped'
  | 'not-named'
  /** An attempt that was no longer needed, or was refused. */
  | 'abandoned'
  | 'stopping'

/** Close codes of RFC 6455, section 7.4. Unproven callers get 1008 and no reason; proven peers get 4000 with a reason. */
const CLOSE_UNPROVEN = 1008
const CLOSE_PROVEN = 4000

/** Options that both ends share. Our own peers never fragment, never compress and send no message larger than a piece. */
export function socketOptions(closeMs: number) {
  return {
    perMessageDeflate: false,
    maxPayload: PIECE_BYTES,
    maxFragments: 16,
    maxBufferedChunks: 4096,
    skipUTF8Validation: true,
    closeTimeout: closeMs,
  }
}

/** Connects to `host:port`, or to `host:port/2` for the second process of a member. Throws TypeError for an invalid address. */
export function connectPeer(address: string, isEncrypted: boolean, closeMs: number): PeerSocket {
  const url = new URL(`ws://${address}/peer`)
  if (!PEER_PATH.test(url.pathname) || url.username !== '' || url.search !== '' || url.hash !== '')
    throw new TypeError(`not an address: ${address}`)
  let isLookingUp = false
  const lookup = sharedLookup((is) => {
    isLookingUp = is
  })
  const dial = ({ host, port }: { readonly host: string; readonly port: number }): Socket =>
    isEncrypted ? dialEncrypted(host, port, coreOf(address), lookup) : connect({ host, port, lookup })
  const peer = new PeerSocket(
    new WebSocket(url, {
      ...socketOptions(closeMs),
      followRedirects: false,
      createConnection: dial as typeof connect,
      // An all-zero mask is valid (RFC 6455, 5.3 asks for unpredictable ones to protect proxies from scripts in browsers, which
      // do not dial this port) and lets both ends leave the payload as it is.
      generateMask: (mask) => mask.fill(0),
    }),
  )
  peer.isLookingUp = () => isLookingUp
  return peer
}

/**
 * One WebSocket between two nodes. It turns the library's events into callbacks, reports its end exactly once, and
 * limits incoming bytes until `trust`.
 */
export class PeerSocket {
  onOpen: () => void = () => {}
  onMessage: (bytes: Buffer) => void = () => {}
  onPing: () => void = () => {}
  onEnd: (ending: Ending) => void = () => {}
  /** The socket is really gone and holds no memory. Comes after `onEnd`. */
  onGone: () => void = () => {}
  /** For outgoing sockets: it still waits for a name server. */
  isLookingUp = (): boolean => false
  /** The last ping's content, if it had one. See `WsNetwork.setSecrets`. */
  renewedProof: Buffer | undefined
  readonly side: Side
  readonly #ws: WebSocket
  #raw: Socket | undefined
  #ended = false
  #trusted = false
  #unprovenBytes = 0

  constructor(ws: WebSocket, raw?: Socket) {
    this.#ws = ws
    this.side = raw === undefined ? 'dialler' : 'acceptor'
    ws.on('error', (error: NodeJS.ErrnoException) => this.#finish(endingOf(error)))
    ws.on('close', (code, reason) => {
      this.#finish(endingOfClose(code, reason))
      this.onGone()
    })
    ws.on('ping', (content) => {
      // A copy, since it may be a part of a large buffer.
      if (content.length > 0) this.renewedProof = Buffer.from(content)
      if (!this.#ended) this.onPing()
    })
    ws.on('message', (bytes, isBinary) => {
      if (this.#ended) return
      if (isBinary) this.onMessage(bytes as Buffer)
      else this.end('malformed', 'a text message')
    })
    if (raw !== undefined) this.#opened(raw)
    else ws.once('upgrade', (response) => ws.once('open', () => this.#opened(response.socket)))
  }

  /** The TCP socket; only once open. */
  get raw(): Socket {
    if (this.#raw === undefined) throw new Error('the connection is not open yet')
    return this.#raw
  }

  get isEncrypted(): boolean {
    return this.raw instanceof TLSSocket
  }

  /** See `bindingOf`; only once open. */
  get binding(): Buffer | undefined {
    return bindingOf(this.raw)
  }

  get ended(): boolean {
    return this.#ended
  }

  /** It is open and encrypted, and its handshake has succeeded. */
  get canRenewProof(): boolean {
    return this.#trusted && !this.#ended && !this.raw.destroyed && this.isEncrypted
  }

  /** The other side is proven: from now on it may send as much as it likes, and is told why when it is closed. */
  trust(): void {
    this.#trusted = true
    this.raw.off('data', this.#countUnprovenBytes)
  }

  send(bytes: Uint8Array, written?: (error?: Error) => void): void {
    // The defaults fit (binary, uncompressed), and options would be copied for each message.
    this.#ws.send(bytes, written)
  }

  ping(content?: Uint8Array): void {
    this.#ws.ping(content)
  }

  /** Closes gracefully. Only a proven peer is told the text. */
  end(cause: EndCause, text: string): void {
    if (this.#ended) return
    this.#finish({ cause, text })
    if (this.#trusted) this.#ws.close(CLOSE_PROVEN, shortened(text))
    else this.#ws.close(CLOSE_UNPROVEN)
  }

  /** Ends it at once; what waits to be written is lost and its memory free. */
  destroy(cause: EndCause, text: string): void {
    this.#finish({ cause, text })
    this.#ws.terminate()
  }

  #opened(raw: Socket): void {
    this.#raw = raw
    raw.prependListener('data', this.#countUnprovenBytes)
    this.onOpen()
  }

  readonly #countUnprovenBytes = (chunk: Buffer): void => {
    this.#unprovenBytes += chunk.length
    if (this.#unprovenBytes > limits.peerUnprovenBytes)
      this.destroy('oversize', `more than ${limits.peerUnprovenBytes} bytes before the proof`)
  }

  #finish(ending: Ending): void {
    if (this.#ended) return
    this.#ended = true
    this.onEnd(ending)
  }
}

function endingOf(error: NodeJS.ErrnoException): Ending {
  const text = error.message === '' ? String(error.code ?? error.name) : error.message
  return { cause: error.code?.startsWith('WS_ERR') ? 'malformed' : 'broken', text, code: error.code }
}

/** 1006: the TCP connection ended without a close frame. */
function endingOfClose(code: number, reason: Buffer): Ending {
  if (code === 1006) return { cause: 'broken', text: 'the connection broke' }
  const words = printable(reason.toString('utf8'))
  const told = words === '' ? String(code) : `${code}: ${words}`
  return { cause: 'remote', text: `closed by the other side (${told})` }
}

/** Replaces control characters, since a peer's text may end up in the log. */
function printable(text: string): string {
  return text.replace(/\p{C}/gu, '?')
}

/** A close frame holds at most 123 bytes of reason (RFC 6455, 5.5). */
function shortened(text: string): Buffer {
  const bytes = Buffer.from(text)
  return bytes.length <= 123 ? bytes : Buffer.from(bytes.subarray(0, 120).toString('utf8').slice(0, -1))
}
