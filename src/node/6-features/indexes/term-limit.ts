/** Refuses a put that grows an indexed field beyond the limit of terms. Changes of documents are checked where they are applied. */
import { limits } from '../../../common/limits.js'
import { excessOfTerms, type Path, shownTerms, termsOfValue } from '../../../protocol/indexes/extract.js'
import type { Failure, WriteRequest } from '../../1-base/api/requests.js'
import type { Replica } from '../../2-local/replica/replica.js'
import type { Coordinator } from '../../5-requests/coordinator.js'

export type Put = Pick<WriteRequest, 'bucket' | 'key' | 'value' | 'deadlineMs'>

const OPENING_BRACKET = 0x5b

/** A term takes at least a digit and a comma. In an index of several fields, the elements of two arrays multiply. */
export function mayHaveTooManyTerms(value: Uint8Array, hasTuples = false): boolean {
  return value.length > 2 * limits.indexTerms || (hasTuples && hasTwoArrays(value))
}

function hasTwoArrays(value: Uint8Array): boolean {
  return value.indexOf(OPENING_BRACKET) !== value.lastIndexOf(OPENING_BRACKET)
}

/** Calls `write` at once unless the value is beyond the limit. Then the stored one is read, since it may be larger still. */
export function withinTermLimit(
  { replica, coordinator }: { readonly replica: Replica; readonly coordinator: Coordinator },
  { bucket, key, value, deadlineMs }: Put,
  refuse: (failure: Failure) => void,
  write: () => void,
): void {
  const paths = replica.indexBuilds.pathsOf(bucket, key)
  const after = (path: Path) => termsOfValue(value, path)
  const mayMultiply = paths.some((path) => 'paths' in path) && hasTwoArrays(value)
  if (paths.length === 0 || !(mayMultiply || hasManyCommas(value)) || !excessOfTerms(paths, after, () => []))
    return write()
  coordinator.get({ bucket, key, deadlineMs }, (found) => {
    if (found.status === 'error') return refuse({ ...found, begun: false })
    const excess = excessOfTerms(paths, after, (path) => (found.object ? shownTerms(found.object, path) : []))
    if (excess === undefined) write()
    else refuse(excess)
  })
}

/** Spares most large values their parsing. */
function hasManyCommas(value: Uint8Array): boolean {
  let commas = 0
  for (let at = 0; at < value.length && commas < limits.indexTerms; at++) if (value[at] === 0x2c) commas++
  return commas === limits.indexTerms
}
