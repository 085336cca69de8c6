/**
 * The address says what is shown, so links, Back and reload all work: `#/cluster`, `#/activity` or
 * `#/data/BUCKET/KEY?atomic&prefix=…`. The short form `#BUCKET/KEY` is read too.
 */
import { RANGE_FIELDS, type Range } from './data/filter.js'
import { type Bucket, bucketNamed, type Key } from './data/keys.js'

export const VIEWS = { cluster: 'Cluster', data: 'Data', activity: 'Activity' } as const
export type View = keyof typeof VIEWS

/** A place in the view Data. */
export interface Place {
  readonly bucket?: Bucket | undefined
  readonly range?: Range | undefined
  readonly key?: Key | undefined
  /** The form for a new key is open. */
  readonly isNew?: boolean
}

export function viewOf(hash: string): View {
  return /^#([^/]|\/data\b)/.test(hash) ? 'data' : hash === '#/activity' ? 'activity' : 'cluster'
}

export function placeOf(hash: string): Place {
  const [, bucket, key, query] = /^#(?:\/data\/?)?([^/?]*)\/?([^?]*)(.*)/.exec(hash) ?? []
  const given = new URLSearchParams(query)
  const bytes = given.get('bytes')?.split('.')
  return {
    bucket: bucket ? bucketNamed(decoded(bucket), given.has('atomic')) : undefined,
    range: Object.fromEntries(
      [...given].filter(([name, text]) => text && RANGE_FIELDS.some((one) => one === name)),
    ),
    key: key ? decoded(key) : bytes && Uint8Array.from(bytes, Number),
    isNew: given.has('new'),
  }
}

export function addressOf({ bucket, range, key, isNew }: Place): string {
  const names = ['data', bucket?.bucket, key].filter((name) => typeof name === 'string')
  const query = [
    bucket?.atomic && 'atomic',
    ...RANGE_FIELDS.map((name) => range?.[name] && `${name}=${encodeURIComponent(range[name])}`),
    typeof key === 'object' && `bytes=${key.join('.')}`,
    isNew && 'new',
  ].filter(Boolean)
  return `#/${names.map(encodeURIComponent).join('/')}${query.length > 0 ? '?' : ''}${query.join('&')}`
}

export function go(place: Place): void {
  location.hash = addressOf(place)
}

function decoded(text: string): string {
  try {
    return decodeURIComponent(text)
  } catch {
    return text
  }
}
