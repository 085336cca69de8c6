/** What belongs to a bucket but not to its keys: properties, indexes and tokens. A copy names what it does not carry. */
import type { ClusterJson, IndexDefinitionJson } from '../../common/status/cluster-json.js'
import { typedFields } from '../../common/typed-fields.js'
import type { Invocation, Settings } from '../../config/settings.js'
import { indexLabel } from '../../diagnostics/load/usage.js'
import type { SavedBucket } from '../../protocol/backups/bucket-list.js'
import { quorum } from '../../protocol/coordinator/quorum.js'
import { covers, parseScope } from '../../protocol/tokens/tokens.js'
import { shellWord } from '../terminal.js'
import { curlOptions, hasToken } from './credentials.js'
import { base64 } from './keys.js'
import { probe, WITHIN } from './other-kind.js'

export type Properties = SavedBucket['properties']

const DEFAULTS = { r: 'quorum', w: 'quorum', sloppy: true, resolve: 'siblings', ttlSeconds: null }
/** Stands for the bucket that an export will be imported into. */
export const NEW_BUCKET = 'NEW'

/** Those that are no defaults, in a fixed order. */
export function setAmong(properties: Readonly<Record<string, unknown>>): Properties {
  return Object.fromEntries(
    Object.entries(DEFAULTS).flatMap(([name, usual]) =>
      (properties[name] ?? usual) === usual ? [] : [[name, properties[name]]],
    ),
  )
}

/** Undefined if the node does not tell, as to a token that may only write. */
async function asked<Answer>(url: URL, path: string, query?: object): Promise<Answer | undefined> {
  const answer = await probe(url, 'GET', path, query)
  return answer && JSON.parse(answer.body.toString())
}

export async function propertiesOf(bucket: string, url: URL): Promise<Properties | undefined> {
  const view = await asked<Properties>(url, `/v1/buckets/${encodeURIComponent(bucket)}`)
  return view && setAmong(view)
}

/** True if the bucket's `r` is known to be below a majority of the owners. A listing then reads more of them than a get. */
export async function readsMinority(bucket: string, url: URL): Promise<boolean> {
  const r = (await propertiesOf(bucket, url))?.r
  if (r === 'one' || r === 1) return true
  return typeof r === 'number' && r < quorum((await asked<ClusterJson>(url, '/v1/cluster'))?.n ?? r)
}

export async function indexesOf(
  bucket: string,
  { url, atomic }: Settings,
): Promise<IndexDefinitionJson[] | undefined> {
  const path = `/v1/buckets64/${base64(bucket)}/indexes`
  const answer = await asked<{ indexes: IndexDefinitionJson[] }>(url, path, {
    atomic: `${atomic}`,
    ...WITHIN,
  })
  return answer?.indexes.map((index) => ({ ...index, bucket, atomic }))
}

/** Gives the bucket exactly these properties. It names all: 0.11.0 resets the others, and later releases keep them. */
export function propertiesCommand(bucket: string, properties: Properties, url: URL): string {
  const all = Object.keys(DEFAULTS).map((name) => [name, properties[name as keyof Properties] ?? null])
  const address = `${url.origin}${url.pathname.replace(/\/$/, '')}/v1/buckets/${encodeURIComponent(bucket)}`
  return `curl -X PUT -d '${JSON.stringify(Object.fromEntries(all))}'${curlOptions()} ${shellWord(address)}`
}

export function indexNote(index: IndexDefinitionJson): string {
  const flags = `${index.grouped ? ' --grouped' : ''}${index.atomic ? ' --atomic' : ''}`
  return `the index on ${indexLabel(index)} is not in the export; after the import, run: rotunda index create ${NEW_BUCKET} ${shellWord(typedFields(index.field))}${flags}`
}

/** Names the tokens that reach `bucket` by its name, and not its copy. Without `copy`, its name is not known yet. */
export async function tokenNotes(
  bucket: string,
  copy: string | undefined,
  settings: Settings,
): Promise<string[]> {
  // A caller without credentials is shown no tokens, and needs none.
  if (!hasToken() && settings.cert === undefined) return []
  const name = copy ?? NEW_BUCKET
  const command = (scopes: string) => `rotunda token create NAME --scope ${shellWord(scopes)}`
  const answer = await asked<{ tokens: { name: string; scopes: string[] }[] }>(settings.url, '/v1/tokens')
  if (answer === undefined)
    return [
      `tokens for ${bucket} may not reach a copy under another name; an admin makes new ones: ${command(`read=${name},write=${name}`)}`,
    ]
  return answer.tokens.flatMap((token) => {
    const grants = token.scopes.flatMap((text) => parseScope(text) ?? [])
    const scopesOn = (one: string | undefined) =>
      grants
        .filter((grant) => covers(grant, one === undefined ? one : Buffer.from(one)))
        .map(({ scope }) => scope)
    const kept = scopesOn(copy)
    const lost = new Set(scopesOn(bucket).filter((scope) => !kept.includes(scope) && !kept.includes('admin')))
    if (lost.size === 0) return []
    const reach = copy === undefined ? 'may not reach a copy under another name' : `does not reach ${copy}`
    return `the token ${token.name} ${reach}; make one that does: ${command([...lost].map((scope) => `${scope}=${name}`).join())}`
  })
}

/** A command for the user to run on the same cluster. Flags without a value are left out. */
export function commandText(
  words: readonly string[],
  flags: Record<string, string | boolean | null | undefined>,
  { settings: { cluster, url, tokenFile, ca, cert, key }, given }: Invocation,
): string {
  const address = given.has('url') && url.origin + url.pathname.replace(/\/$/, '')
  const place =
    cluster === undefined
      ? { '--url': address, '--token-file': tokenFile, '--ca': ca, '--cert': cert, '--key': key }
      : { '--cluster': cluster }
  const rest = Object.entries<(typeof flags)[string]>({ ...flags, ...place }).flatMap(([flag, value]) =>
    value === true ? flag : value ? [flag, value] : [],
  )
  return `rotunda ${[...words, ...rest].map(shellWord).join(' ')}`
}
