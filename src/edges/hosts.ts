/**
 * Which Host headers this node answers to. A web page can make a browser call any address under the page's own name (DNS rebinding);
 * such a request is told by its Host, so only known names pass. IP literals and `localhost` cannot be rebound: no DNS is asked for them.
 */
import { BlockList, isIP, isIPv4, isIPv6 } from 'node:net'
import { limits } from '../limits.js'
import { toKeep } from './http/header-text.js'
import { quoted } from './http/query.js'

/** The longest name of RFC 1035, a dot, a colon and a port: nothing longer is remembered, or looked at. */
const LONGEST_AUTHORITY = 253 + 1 + 1 + 5

function isPort(text: string): boolean {
  if (text.length > 5) return false
  for (let at = 0; at < text.length; at++) {
    const code = text.charCodeAt(at)
    if (code < 48 || code > 57) return false
  }
  return text === '' || Number(text) <= 65_535
}

function isNameCharacter(code: number): boolean {
  return (
    (code >= 97 && code <= 122) || (code >= 48 && code <= 57) || code === 45 || code === 46 || code === 95
  )
}

/** Lower case, without the one dot that may end a full domain name; undefined for what is no host name. */
function canonicalName(text: string): string | undefined {
  const lower = text.toLowerCase()
  const name = lower.endsWith('.') && !isIPv4(lower.slice(0, -1)) ? lower.slice(0, -1) : lower
  if (name === '' || name.length > 253 || name.startsWith('.') || name.endsWith('.')) return undefined
  for (let at = 0; at < name.length; at++) if (!isNameCharacter(name.charCodeAt(at))) return undefined
  return name
}

/** A host without port, in one spelling for each name; undefined where it is none. Brackets around IPv6 may be missing. */
export function canonicalHost(text: string): string | undefined {
  const bare = text.startsWith('[') && text.endsWith(']') ? text.slice(1, -1) : text
  if (bare.includes(':')) return isIPv6(bare) && !bare.includes('%') ? bare : undefined
  return bare === text ? canonicalName(text) : undefined
}

/** The canonical host of `host[:port]`, any port; undefined where it is malformed. */
export function hostOfAuthority(authority: string): string | undefined {
  const colon = authority.lastIndexOf(':')
  const bracket = authority.lastIndexOf(']')
  const hasPort = colon > bracket
  const host = hasPort ? authority.slice(0, colon) : authority
  if (hasPort && !isPort(authority.slice(colon + 1))) return undefined
  // IPv6 must stand in brackets here: otherwise its last group reads as a port.
  if (host.includes(':') && !host.startsWith('[')) return undefined
  return canonicalHost(host)
}

export function isLoopback(host: string): boolean {
  return host === 'localhost' || host === '::1' || (isIPv4(host) && host.startsWith('127.'))
}

/** Loopback, and the unspecified addresses, which systems route there. Also matches IPv4 within IPv6. */
const OWN_MACHINE = new BlockList()
OWN_MACHINE.addSubnet('127.0.0.0', 8)
OWN_MACHINE.addAddress('0.0.0.0')
OWN_MACHINE.addSubnet('::', 127, 'ipv6')

function namesOwnMachine(host: string): boolean {
  if (isIP(host) === 0) return host === 'localhost' || host.endsWith('.localhost')
  return OWN_MACHINE.check(host, isIPv4(host) ? 'ipv4' : 'ipv6')
}

/** `loopback`: the name leads every client to its own machine. */
type HostKind = 'refused' | 'loopback' | 'public'

/** What is said to whoever calls the node by a name that it does not answer to. */
export function hostRefusal(authority: string): string {
  if (authority === '') return 'The request names no host.'
  const host = hostOfAuthority(authority)
  if (host === undefined) return `${quoted(authority)} is no host with or without a port.`
  return `This node does not answer to the host ${host}. If it should, start it with --allow-host ${host}.`
}

/** Remembers what it understood of each spelling, within a bound: a Host costs one map lookup a request. */
export class Hosts {
  readonly #names = new Set(['localhost'])
  readonly #spellings = new Map<string, HostKind>()

  /** Names without port: where the node listens, what it advertises, what it was told to answer to. */
  constructor(names: readonly string[]) {
    for (const text of names) {
      const host = canonicalHost(text)
      if (host !== undefined) this.#names.add(host)
    }
  }

  /** May this Host header (or authority of an absolute target) be answered? */
  allows(authority: string): boolean {
    return this.kindOf(authority) !== 'refused'
  }

  kindOf(authority: string): HostKind {
    if (authority.length > LONGEST_AUTHORITY) return 'refused'
    return this.#spellings.get(authority) ?? this.#learn(authority)
  }

  #learn(authority: string): HostKind {
    const host = hostOfAuthority(authority)
    const allowed = host !== undefined && (isIP(host) !== 0 || this.#names.has(host))
    const kind = !allowed ? 'refused' : namesOwnMachine(host) ? 'loopback' : 'public'
    if (this.#spellings.size >= limits.hostSpellings) this.#spellings.clear()
    this.#spellings.set(toKeep(authority), kind)
    return kind
  }
}
