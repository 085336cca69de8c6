/** A member's client address as it is gossiped and stored: `host:port`, or `host:port/` if the port speaks TLS. */

export interface ClientAddress {
  /** host:port; empty for a member that has not joined yet. */
  readonly address: string
  readonly tls: boolean
}

export function clientAddressText({ address, tls }: ClientAddress): string {
  return tls ? `${address}/` : address
}

export function clientAddress(text: string): ClientAddress {
  const tls = text.endsWith('/')
  return { address: tls ? text.slice(0, -1) : text, tls }
}
