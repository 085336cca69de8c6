/** Which hosts a CA may sign for (RFC 5280, 4.2.1.10). Clients refuse a certificate if any of its names is outside. */
import type { X509Certificate } from 'node:crypto'
import { isIP } from 'node:net'
import { ipBytes, NAME_TAGS, nameConstraintsOf } from './x509.js'

/** Why these CAs forbid a certificate for the hosts, as a predicate. A host is an IP address, or a name in ASCII. */
export function whyConstrained(
  path: readonly X509Certificate[],
  hosts: readonly string[],
): string | undefined {
  // An issued certificate has a fixed subject.
  if (path.some((one) => nameConstraintsOf(one, NAME_TAGS.subject).permitted.length > 0))
    return 'has name constraints for subjects: use another CA, or certificates of your own'
  const outside = hosts.find((host) => !path.every((one) => mayName(one, host.replace(/\.$/, ''))))
  return (
    outside && `has name constraints that do not permit ${outside}: use addresses within them, or another CA`
  )
}

function mayName(authority: X509Certificate, host: string): boolean {
  const { permitted, excluded } = nameConstraintsOf(
    authority,
    isIP(host) === 0 ? NAME_TAGS.dns : NAME_TAGS.ip,
  )
  const covers = (base: Buffer) =>
    isIP(host) === 0
      ? isInDomain(host.toLowerCase(), String(base).toLowerCase())
      : isInNetwork(ipBytes(host), base)
  return (permitted.length === 0 || permitted.some(covers)) && !excluded.some(covers)
}

/** With a leading dot, only the names below the domain are meant. */
function isInDomain(name: string, domain: string): boolean {
  return domain === '' || name === domain || name.endsWith(domain.startsWith('.') ? domain : `.${domain}`)
}

/** A network is its address, followed by its mask. */
function isInNetwork(address: Buffer, network: Buffer): boolean {
  const { length } = address
  return (
    network.length === 2 * length &&
    address.every((byte, at) => ((byte ^ network[at]!) & network[length + at]!) === 0)
  )
}
