/** Says what a token may do. `read,write:shop-` is easily misread: a prefix belongs to one scope only. */
import { type Grant, parseScope } from '../protocol/membership/tokens.js'

const VERBS = [
  ['admin', 'reads, writes and configures'],
  ['read', 'reads'],
  ['write', 'writes'],
] as const

/** For example "reads all buckets; writes those that begin with shop-". */
export function scopesInWords(scopes: readonly string[]): string {
  const grants = [...new Set(scopes)].flatMap((text) => parseScope(text) ?? [])
  if (grants.some(({ scope, prefix }) => scope === 'admin' && prefix === ''))
    return 'reads and writes all buckets; changes the cluster and its tokens'
  const clauses: string[] = []
  for (const [scope, verb] of VERBS) {
    const ofScope = grants.filter((grant) => grant.scope === scope)
    if (ofScope.length > 0)
      clauses.push(`${verb} ${bucketsInWords(ofScope, clauses.length === 0 ? 'buckets' : 'those')}`)
  }
  return clauses.join('; ') || 'sees status and metrics only'
}

function bucketsInWords(grants: readonly Grant[], noun: string): string {
  if (grants.some(({ prefix }) => prefix === '')) return 'all buckets'
  const names = grants.filter(({ exact }) => exact).map(shown)
  const prefixes = grants.filter(({ exact }) => !exact).map(shown)
  const parts: string[] = []
  if (names.length > 0) parts.push(`the ${names.length === 1 ? 'bucket' : 'buckets'} ${names.join(', ')}`)
  if (prefixes.length > 0) parts.push(`${noun} that begin with ${prefixes.join(' or ')}`)
  return parts.join(' and ')
}

/** Quotes show a stray space, and that `*` is no wildcard. */
function shown({ prefix }: Grant): string {
  return /^[\p{L}\p{N}_./:-]+$/u.test(prefix) ? prefix : JSON.stringify(prefix)
}
