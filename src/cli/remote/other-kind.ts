/**
 * Plain and atomic keys of one name are separate. Where only atomic keys are, a command that would write, delete or
 * export plain ones is refused without --plain. Otherwise a command names the kind that it leaves out.
 */
import { Fault, ignoreFault } from '../../config/errors.js'
import type { Settings } from '../../config/settings.js'
import { shownKey } from '../../io/plain-json.js'
import { printError } from '../terminal.js'
import { ask } from './http.js'
import { base64, bucketPath, keyPath } from './keys.js'

/** The look must not hold the command up while nodes are down. */
const TIMEOUT_MS = 2_000
/** For the routes that ask other members. */
export const WITHIN = { timeout: `${TIMEOUT_MS}` }

/** Undefined unless a node answers with one of `statuses`, by default with a value. */
export async function probe(
  url: URL,
  method: 'GET' | 'HEAD',
  path: string,
  query = {},
  statuses = [200, 300],
) {
  const answer = await ask(url, { method, path, query, timeoutMs: TIMEOUT_MS }).catch(ignoreFault)
  if (answer?.headers['rotunda-api'] === undefined) return undefined
  return statuses.includes(answer.status) ? answer : undefined
}

/** Undefined if the cluster cannot tell, or the token may not read. */
export async function hasKey(
  space: 'kv' | 'atomic',
  bucket: string,
  key: string,
  settings: Settings,
): Promise<boolean | undefined> {
  const timeout = `${Math.min(TIMEOUT_MS, settings.timeout ?? TIMEOUT_MS)}`
  const path = keyPath(space, bucket, key, settings.key64)
  const answer = await probe(settings.url, 'HEAD', path, { timeout }, [200, 300, 404])
  return answer && answer.status !== 404
}

/** Throws Fault if only an atomic key has the name, and names the atomic `command`. True if both kinds may have it. */
export async function checkKindOfKey(
  bucket: string,
  key: string,
  settings: Settings,
  command: string,
): Promise<boolean> {
  if (settings.plain || settings.context !== undefined) return false
  if (!(await hasKey('atomic', bucket, key, settings))) return false
  if ((await hasKey('kv', bucket, key, settings)) !== false) return true
  throw new Fault(
    `${shownKey(bucket, key)} is an atomic key; nothing was changed. Use "rotunda atomic ${command}", or add --plain for the plain key of that name`,
  )
}

/** True if the range of the command has keys of the kind that it leaves out. Without a bucket, looks for buckets. */
export async function hasOtherKind(bucket: string | undefined, settings: Settings): Promise<boolean> {
  const { url, atomic, key64, prefix, start, end } = settings
  const bound = (text: string | undefined) => text && (key64 ? text : base64(text))
  const range = { prefix: bound(prefix), start: bound(start), end: bound(end), limit: '100', ...WITHIN }
  const answer = await (bucket === undefined
    ? probe(url, 'GET', '/v1/buckets', { prefix, atomic: `${!atomic}`, limit: '1', ...WITHIN })
    : probe(url, 'GET', bucketPath(bucket, atomic ? 'kv' : 'atomic'), range))
  return /"(keys|buckets)":\[[^\]]/.test(answer?.body.toString() ?? '')
}

export async function warnOfOtherKind(bucket: string | undefined, settings: Settings): Promise<void> {
  if (await hasOtherKind(bucket, settings)) printError(otherKindText(bucket, settings.atomic))
}

/** Call it if the range has no keys of the command's kind. Throws Fault if it has atomic ones, and no flag says which are meant. */
export async function refuseOtherKind(
  bucket: string,
  settings: Settings,
  hasOthers = () => hasOtherKind(bucket, settings),
): Promise<void> {
  if (settings.atomic || settings.plain || !(await hasOthers())) return
  throw new Fault(
    `only atomic keys were found in ${bucket}, so nothing was done: add --atomic for them, or --plain if plain keys are meant`,
  )
}

export function otherKindText(bucket: string | undefined, atomic: boolean): string {
  const [kind, how] = atomic ? ['plain', 'leave out'] : ['atomic', 'add']
  return `${bucket ?? 'the cluster'} has ${kind} keys, which are not included: ${how} --atomic for them`
}
