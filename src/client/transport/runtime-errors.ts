/** Errors that JavaScript runtimes tell apart only by their words. */

/** Deno could not connect, so the request was not sent. */
export function isDenoConnectError(message: string): boolean {
  return message.includes('client error (Connect)')
}

/** Cloudflare Workers with an older compatibility date reject fetch's option `cache` before sending. */
export function rejectsCacheOption({ message }: Error): boolean {
  return /'cache'|cache mode/.test(message)
}

/** OpenSSL got a plaintext answer. Its words for that vary by version, and the code is a general EPROTO. */
export function isPlaintextAnswer({ message }: Error): boolean {
  return /wrong version number|packet length too long/.test(message)
}
