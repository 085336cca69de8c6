/** Some releases of Node.js, such as 26.4.0, find no IPv6 address in a certificate. */
import { isIPv6 } from 'node:net'
import { checkServerIdentity, type PeerCertificate } from 'node:tls'

/** Why this Node.js accepts no certificate for the host. Undefined if it does. */
export function whyUnmatched(host: string): string | undefined {
  const address = host.replace(/^\[|\]$/g, '')
  const shown = { subject: {}, subjectaltname: `IP Address:${address}` } as PeerCertificate
  if (!isIPv6(address) || checkServerIdentity(address, shown) === undefined) return undefined
  return `Node.js ${process.versions.node} finds no IPv6 address in a certificate: install a later Node.js, or use a name in place of ${address}`
}
