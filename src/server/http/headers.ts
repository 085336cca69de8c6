/** Response headers that many answers share. */
import type { HeaderList } from './types.js'

/** For an answer that no cache may keep. */
export function uncachedHeaders(contentType: string): HeaderList {
  return ['Content-Type', contentType, 'Cache-Control', 'no-store', 'X-Content-Type-Options', 'nosniff']
}

export function jsonHeaders(): HeaderList {
  return uncachedHeaders('application/json')
}

/** Adds a request header to those on which the answer depends. */
export function varyBy(headers: HeaderList, name: string): void {
  const at = headers.findIndex((text, index) => text === 'Vary' && index % 2 === 0)
  if (at === -1) headers.push('Vary', name)
  else if (!headers[at + 1]!.includes(name)) headers[at + 1] += `, ${name}`
}

/** Empty if the request has none. */
export function userAgentOf({ rawHeaders }: { readonly rawHeaders: readonly string[] }): string {
  const at = rawHeaders.findIndex((name, at) => at % 2 === 0 && /^user-agent$/i.test(name))
  return at < 0 ? '' : rawHeaders[at + 1]!
}
