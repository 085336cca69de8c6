/**
 * Where each of our options takes effect. Given elsewhere it would be ignored, so the client warns. It does not throw,
 * because programs share one object of options between calls.
 */

const of = (kind: string, methods: string) => methods.split(' ').map((method) => `${kind}.${method}`)
/** Plain buckets and documents. */
const plain = (methods: string) => [...of('bucket', methods), ...of('documents', methods)]
const ofKeys = (methods: string) => [...plain(methods), ...of('atomic', methods)]
const listings = (methods: string) => [...ofKeys(methods), ...of('index', methods)]

const BUCKETS = of('db', 'bucket documents atomic')
const QUORUMS = ['connect', 'db.bucket', 'db.documents']
const RANGES = listings('keys entries page count')
const LOCKS = of('atomic', 'lock tryLock')
const WATCHES = ofKeys('watch')
const MIRRORS = listings('mirror')
const LIVE = [...WATCHES, ...MIRRORS]
const CALLS = [
  ...ofKeys('get getMany set update delete clear'),
  ...plain('versions put touch setMany deleteMany'),
  ...of('atomic', 'create replace take increment holder'),
  ...['documents.change', 'index.create', 'index.drop', 'db.buckets', 'db.narrowToken'],
  ...[...RANGES, ...LOCKS, ...LIVE],
]

/** `atomic.set` is the method `set` of what `db.atomic` returns. `connect` also stands for `open`. */
type Place = string

/** The names of options, the places that take them, and what a warning calls those. */
const TABLE: readonly (readonly [names: string, takes: readonly Place[], where: string])[] = [
  ['token tls direct zone transport maxPending onEvent', ['connect'], 'connect'],
  ['timeoutMs', ['connect', ...CALLS], 'connect, or to each call'],
  ['signal', CALLS, 'each call'],
  ['codec schema', BUCKETS, 'db.bucket, db.documents or db.atomic'],
  ['merge', ['db.bucket', 'db.documents'], 'db.bucket or db.documents'],
  ['rerun', [...QUORUMS, ...plain('update')], 'connect, db.bucket, db.documents, or their update'],
  ['normalize', ofKeys('update'), 'update, in a bucket with a schema'],
  ['grouped', ofKeys('index'), "index(field, { grouped: true }), or end the bucket's name in @grouped"],
  [
    'r',
    [
      ...QUORUMS,
      ...plain('get getMany versions update keys entries page count'),
      ...of('index', 'keys entries page count'),
    ],
    'connect, db.bucket, db.documents, or their reads',
  ],
  [
    'w',
    [...QUORUMS, ...plain('set put update touch delete setMany deleteMany clear'), 'documents.change'],
    'connect, db.bucket, db.documents, or their writes',
  ],
  [
    'ttlMs',
    [
      ...plain('set put update touch setMany'),
      'documents.change',
      ...of('atomic', 'create replace set update increment'),
      ...LOCKS,
      'db.narrowToken',
    ],
    'a call that writes a value, or to touch',
  ],
  ['context', plain('put delete'), 'put or delete of a plain key or a document'],
  ['operation', [...plain('set put delete'), 'documents.change'], 'set, put, delete or change'],
  ['version', of('atomic', 'replace delete'), 'replace or delete of an atomic key'],
  ['create return', ['documents.change'], 'change'],
  ['label', LOCKS, 'lock or tryLock'],
  ['prefix', [...RANGES, ...LIVE, ...ofKeys('clear'), 'db.buckets'], 'a listing, a watch, a mirror or clear'],
  ['start end reverse limit', [...RANGES, ...MIRRORS], 'keys, entries, page, count or mirror'],
  ['cursor', [...listings('entries page'), ...WATCHES], 'entries, page or watch'],
  ['onError', [...listings('keys entries page'), ...ofKeys('getMany')], 'keys, entries, page or getMany'],
  ['onProgress', ofKeys('clear'), 'clear'],
  [
    'equals oneOf from below startsWith',
    of('index', 'keys entries page count mirror'),
    'a query of index(field)',
  ],
  ['key', LIVE, 'watch or mirror'],
  ['initial', WATCHES, 'watch'],
  ['wait', MIRRORS, 'mirror'],
  ['atomic', ['db.buckets'], 'db.buckets, or use db.atomic(name)'],
  ['subject allow', ['db.narrowToken'], 'db.narrowToken'],
]

const OPTIONS = new Map(
  TABLE.flatMap(([names, places, where]) =>
    names.split(' ').map((name) => [name, { places: new Set(places), where }] as const),
  ),
)

/** What a read, a write or a watch gives may be passed on for its context or version. Its other fields are no options. */
const OF_RESULTS = ['context', 'version', 'key', 'cursor']

/** For mistakes with options. Enough for every mistake of a program. */
const MAX_WARNINGS = 1_000
/** For each kind of warning about one top-level field. */
const MAX_OF_FIELD = 3
/** Beyond it the oldest field is forgotten, so it may warn again, and none is silenced. */
const MAX_FIELDS = 10_000

/** The first `depth` names of a path. Those that look like ids, as the keys of a map do, count as one name. */
export function groupOf(path: string, depth?: number): string {
  return `${path.split('.', depth).map((name) => (/\d\D*\d|@/.test(name) ? '*' : name))}`
}

export class Warnings {
  readonly #given = new Map<string, Set<string>>()

  /** A text about a field needs its `topic`: the kind of warning, the bucket and the top-level field. */
  warn(text: string, topic = ''): void {
    const given = this.#given.get(topic) ?? new Set()
    if (given.has(text) || given.size >= (topic ? MAX_OF_FIELD : MAX_WARNINGS)) return
    this.#given.set(topic, given.add(text))
    if (this.#given.size > MAX_FIELDS) this.#given.delete(this.#given.keys().next().value!)
    // biome-ignore lint/suspicious/noConsole: browsers have no other place for it
    console.warn(`rotunda: ${text}`)
  }

  /** Warns of each of our options that has no effect at this place. */
  checkPlace(place: Place, options: object): void {
    if (options?.[Symbol.iterator as never] && LIVE.includes(place))
      this.warn(`${place} ignores a list of keys, and covers the whole bucket; use { key } or { prefix }`)
    for (const name in options) {
      const option = OPTIONS.get(name)
      if (option === undefined || option.places.has(place) || (options[name as never] ?? null) === null)
        continue
      if (!(OF_RESULTS.includes(name) && 'found' in options))
        this.warn(`${place} ignores the option ${name}; give it to ${option.where}`)
    }
  }
}
