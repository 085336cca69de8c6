/**
 * A member that uses several cores has one port for clients and one for other nodes, at which its first process listens. The others are reached there, too: their addresses have their
 * number for a path, `host:7400/2`, and so has every URL that is made of one. The first process reads the number, and hands the connection over. Within TLS it cannot read the path; there the
 * number stands in the protocols that the dialler offers (ALPN, RFC 7301).
 */

/** Of further processes alone: the first one's address has no path. */
export function coreAddress(address: string, number = 1): string {
  return number === 1 ? address : `${address}/${number}`
}

/** Of an address; undefined where it names no process. */
export function coreOf(address: string): number | undefined {
  return numberBy(/^[^/]+\/([1-9]\d{0,2})$/, address)
}

/** Of the target of a request, which goes on behind it. */
export function coreIn(target: string): number | undefined {
  return numberBy(/^\/([1-9]\d{0,2})\//, target)
}

function numberBy(pattern: RegExp, text: string): number | undefined {
  const number = pattern.exec(text)?.[1]
  return number === undefined ? undefined : Number(number)
}

/** What a dialler offers within TLS to reach this process. */
export function coreProtocol(number: number): string {
  return `rotunda/${number}`
}

const HANDSHAKE = 22
const RECORD_HEAD_BYTES = 5
const CLIENT_HELLO = 1
const PROTOCOLS = 16

/** Whether all is there that `requestedCore` reads: within TLS the first record. */
export function hasRoutingBytes(begun: Buffer): boolean {
  if (begun[0] !== HANDSHAKE) return begun.length > 0
  return begun.length >= RECORD_HEAD_BYTES && begun.length >= RECORD_HEAD_BYTES + begun.readUInt16BE(3)
}

/** The process that a connection is meant for, by its first bytes. Undefined: none is named. */
export function requestedCore(begun: Buffer): number | undefined {
  if (begun[0] !== HANDSHAKE) return numberBy(/^[A-Z]+ \/([1-9]\d{0,2})\//, begun.toString('latin1', 0, 16))
  return protocolsOffered(begun)
    .map((protocol) => numberBy(/^rotunda\/([1-9]\d{0,2})$/, protocol))
    .find((number) => number !== undefined)
}

/** A client's first request is for a value, which any process can serve. */
export function asksForValue(begun: Buffer): boolean {
  return /^(GET|HEAD|PUT|DELETE) \/v1\/kv/.test(begun.toString('latin1', 0, 16))
}

/** Reads on within bounds, and stops where there is nothing more. */
class Cursor {
  readonly #bytes: Buffer
  #at = 0

  constructor(bytes: Buffer) {
    this.#bytes = bytes
  }

  get isAtEnd(): boolean {
    return this.#at >= this.#bytes.length
  }

  number(bytes: 1 | 2): number {
    const at = this.#at
    this.#at += bytes
    return this.#at > this.#bytes.length ? 0 : this.#bytes.readUIntBE(at, bytes)
  }

  take(bytes: number): Buffer {
    this.#at += bytes
    return this.#bytes.subarray(this.#at - bytes, this.#at)
  }
}

/** Of a ClientHello (RFC 8446, 4.1.2). Anything else offers none. */
function protocolsOffered(begun: Buffer): string[] {
  if (begun.length < RECORD_HEAD_BYTES) return []
  const hello = new Cursor(begun.subarray(RECORD_HEAD_BYTES, RECORD_HEAD_BYTES + begun.readUInt16BE(3)))
  if (hello.number(1) !== CLIENT_HELLO) return []
  // Its length, the version and the random bytes; then the session, the ciphers and the ways to compress.
  hello.take(3 + 2 + 32)
  hello.take(hello.number(1))
  hello.take(hello.number(2))
  hello.take(hello.number(1))
  const extensions = new Cursor(hello.take(hello.number(2)))
  while (!extensions.isAtEnd) {
    const type = extensions.number(2)
    const extension = extensions.take(extensions.number(2))
    if (type === PROTOCOLS) return names(new Cursor(extension.subarray(2)))
  }
  return []
}

function names(list: Cursor): string[] {
  const found: string[] = []
  while (!list.isAtEnd) found.push(list.take(list.number(1)).toString('latin1'))
  return found
}
