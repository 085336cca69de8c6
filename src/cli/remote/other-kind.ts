/** Plain and atomic keys of one name are separate. A command that finds nothing must not hide those of the other kind. */
import { ignoreFault } from '../../config/errors.js'
import type { Settings } from '../../config/settings.js'
import { printError } from '../terminal.js'
import { ask } from './http.js'
import { base64, bucketPath, keyPath } from './keys.js'

/** It is only a hint, so it must not hold the command up while nodes are down. */
const TIMEOUT_MS = 2_000
/** For the routes that ask other members. */
export const WITHIN = { timeout: `${TIMEOUT_MS}` }

/** Undefined unless a node answers with a value. */
export async function probe(url: URL, method: 'GET' | 'HEAD', path: string, query = {}) {
  const answer = await ask(url, { method, path, query, timeoutMs: TIMEOUT_MS }).catch(ignoreFault)
  if (answer?.headers['rotunda-api'] === undefined) return undefined
  return [200, 300].includes(answer.status) ? answer : undefined
}

/** False also if the cluster cannot tell, or the token may not read. */
export async function hasKey(
  space: 'kv' | 'atomic',
  bucket: string,
  key: string,
  settings: Settings,
): Promise<boolean> {
  return (
    (await probe(settings.url, 'HEAD', keyPath(space, bucket, key, settings.key64), WITHIN)) !== undefined
  )
}

/** Warns if the range of the command has keys of the kind that it leaves out. Without a bucket, looks for buckets. */
export async function warnOfOtherKind(bucket: string | undefined, settings: Settings): Promise<void> {
  const { url, atomic, key64, prefix, start, end } = settings
  const bound = (text: string | undefined) => text && (key64 ? text : base64(text))
  const range = { prefix: bound(prefix), start: bound(start), end: bound(end), limit: '100', ...WITHIN }
  const answer = await (bucket === undefined
    ? probe(url, 'GET', '/v1/buckets', { prefix, atomic: `${!atomic}`, limit: '1', ...WITHIN })
    : probe(url, 'GET', bucketPath(bucket, atomic ? 'kv' : 'atomic'), range))
  if (!/"(keys|buckets)":\[[^\]]/.test(answer?.body.toString() ?? '')) return
  printError(otherKindText(bucket, atomic))
}

export function otherKindText(bucket: string | undefined, atomic: boolean): string {
  const [kind, how] = atomic ? ['plain', 'leave out'] : ['atomic', 'add']
  return `${bucket ?? 'the cluster'} has ${kind} keys, which are not included: ${how} --atomic for them`
}
