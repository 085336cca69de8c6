/**
 * Addresses of the processes of a multi-core member. Its primary process listens on the client port and the peer port.
 * A worker's address, and every URL built from it, has the worker's number as a path: `host:7400/2`. The primary reads
 * the number and hands the socket off. TLS hides the path, so there the number is sent by ALPN (RFC 7301).
 */

/** The primary's address has no path. */
export function coreAddress(address: string, number = 1): string {
  return number === 1 ? address : `${address}/${number}`
}

/** The address of the member's first process, which `--join` can name. */
export function primaryAddress(address: string): string {
  return address.split('/')[0]!
}

/** One spelling for addresses that are the same. */
export function normalizeAddress(address: string): string {
  return address.toLowerCase().replace(/^localhost:/, '127.0.0.1:')
}

/** The process number in an address, if any. */
export function coreOf(address: string): number | undefined {
  return numberBy(/^[^/]+\/([1-9]\d{0,2})$/, address)
}

/** The process number at the start of a request target, if any. */
export function coreIn(target: string): number | undefined {
  return numberBy(/^\/([1-9]\d{0,2})\//, target)
}

function numberBy(pattern: RegExp, text: string): number | undefined {
  const number = pattern.exec(text)?.[1]
  return number === undefined ? undefined : Number(number)
}

/** The ALPN protocol that selects this process. */
export function coreProtocol(number: number): string {
  return `rotunda/${number}`
}

const HANDSHAKE = 22
const RECORD_HEAD_BYTES = 5
const CLIENT_HELLO = 1
const PROTOCOLS = 16

/** True once `requestedCore` has enough bytes. With TLS it needs the whole first record. */
export function hasRoutingBytes(begun: Buffer): boolean {
  if (begun[0] !== HANDSHAKE) return begun.length > 0
  return begun.length >= RECORD_HEAD_BYTES && begun.length >= RECORD_HEAD_BYTES + begun.readUInt16BE(3)
}

/** The process that a connection's first bytes name, if any. */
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

/** A reader that returns zeros or empty buffers past the end. */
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

/** The ALPN protocols of a ClientHello (RFC 8446, 4.1.2). Empty for other input. */
function protocolsOffered(begun: Buffer): string[] {
  if (begun.length < RECORD_HEAD_BYTES) return []
  const hello = new Cursor(begun.subarray(RECORD_HEAD_BYTES, RECORD_HEAD_BYTES + begun.readUInt16BE(3)))
  if (hello.number(1) !== CLIENT_HELLO) return []
  // Skip length, version and random bytes, then session id, cipher suites and compression methods.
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
