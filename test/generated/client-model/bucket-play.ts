/** One seed on one bucket: calls that are awaited, made in bursts, aborted, or nested in an update. */
import { setTimeout as sleep } from 'node:timers/promises'
import { type Any, type Dice, KEYS } from './dice.js'
import {
  callsOf,
  daysOf,
  KEY_CALLS,
  type KeyCall,
  optionsFor,
  readCheck,
  type Setting,
  valueFor,
} from './key-calls.js'
import { Entry, inByteOrder, isObject, merge, print, Refused, same } from './model.js'
import { type Outcome, opened, outcomeOf, type Table } from './table.js'

const STEPS = 24
const ABORTED = new Refused('ABORTED')
const SCHEMAS = [(value: unknown) => ({ value }), async (value: unknown) => ({ value })].map((validate) => ({
  '~standard': { version: 1, vendor: 'model', validate },
}))

/** Ruins an argument after its call, which must have taken it by then. */
function spoil(given: Any): void {
  if (given instanceof Uint8Array) given.fill(33)
  else if (given instanceof Map) given.clear()
  else if (given instanceof Date) given.setTime(33)
  else if (isObject(given) || Array.isArray(given))
    for (const name of Object.keys(given)) {
      spoil(given[name])
      given[name] = 'spoiled'
    }
}

/** Much quicker than structuredClone for small JSON. */
function copyOf(given: Any): Any {
  if (Array.isArray(given)) return given.map(copyOf)
  if (isObject(given))
    return Object.fromEntries(Object.entries(given).map(([name, field]) => [name, copyOf(field)]))
  return typeof given === 'object' ? structuredClone(given) : given
}

function spoiling(bucket: Any, method: string, ...given: Any[]): Any {
  const copies = given.map((one) => (one?.signal ? one : copyOf(one)))
  const result = bucket[method](...copies)
  for (const copy of copies) spoil(copy)
  return result
}

async function all(items: AsyncIterable<unknown>): Promise<unknown[]> {
  const found = []
  for await (const item of items) found.push(item)
  return found
}

export class BucketPlay {
  readonly #dice: Dice
  readonly #setting: Setting
  readonly #name: string
  readonly #client: Any
  readonly #bucket: Any
  readonly #rival: Any
  readonly #entries: Map<string, Entry>
  readonly #story: unknown[]

  constructor(table: Table, dice: Dice, name: string, story: unknown[]) {
    const kind = dice.pick(['bucket', 'documents', 'atomic'])
    const codec = kind === 'documents' ? 'json' : dice.pick(['json', 'json', 'msgpack', 'text', 'bytes'])
    const options = {
      ...dice.options(3, { schema: SCHEMAS }),
      ...(kind === 'documents' ? dice.options(3, { rerun: [true, false] }) : { codec }),
      ...(kind === 'bucket' && { merge }),
    }
    this.#dice = dice
    this.#setting = { dice, kind, codec, skip: table.skip }
    this.#name = name + dice.pick(['', ' ü/%', '@grouped'])
    this.#client = dice.pick(table.clients)
    this.#bucket = opened(table, this.#client, kind, this.#name, options)
    this.#rival = opened(table, table.rival, kind, this.#name, options)
    this.#entries = new Map(dice.some(2, 6, () => [dice.pick(KEYS), new Entry()]))
    this.#story = story
    story.push([kind, codec, Object.keys(options)])
  }

  async play(): Promise<void> {
    const dice = this.#dice
    const ofKey = [
      this.#single,
      this.#single,
      this.#single,
      this.#burst,
      this.#burst,
      this.#burst,
      this.#nested,
      this.#aborted,
    ]
    for (let step = 0; step < STEPS; step++) {
      const [key, entry] = dice.pick([...this.#entries])
      this.#story.splice(1, Number.POSITIVE_INFINITY, [key, entry.siblings])
      await dice
        .pick(dice.oneIn(3) ? [this.#bulk, this.#listing, this.#backlog, this.#backlog] : ofKey)
        .call(this, key, entry)
      same('the last update of a write has a new version', entry.awaitsSharedWrite, false)
      readCheck(entry)(await this.#bucket.get(key))
    }
    await dice.pick([this.#watch, this.#query, this.#ofKind]).call(this)
    for (const range of [{ prefix: 'k/' }, {}]) {
      const live = this.#live(range)
      same('clear', await spoiling(this.#bucket, 'clear', range), live.length)
      for (const [key] of live) this.#entries.get(key)!.write(undefined)
    }
  }

  #draw(entry: Entry, name = this.#dice.pick(Object.values(callsOf(this.#setting)).flat())): KeyCall {
    return KEY_CALLS[name]!(this.#setting, entry)
  }

  #make(
    key: string,
    { method, given = [], options }: KeyCall,
    bucket = this.#bucket,
    signal?: AbortSignal,
  ): Promise<Outcome> {
    this.#story.push([method, given.filter((one) => typeof one !== 'function'), options, signal && 'aborted'])
    const named = this.#dice.oneIn(6) ? Uint8Array.from(Buffer.from(key)) : key
    return outcomeOf(spoiling(bucket, method, named, ...given, { ...options, signal }))
  }

  #check(entry: Entry, call: KeyCall, { result, error }: Outcome): void {
    let check: ReturnType<KeyCall['apply']>
    try {
      check = call.apply(entry)
    } catch (refusal) {
      if (!(refusal instanceof Refused)) throw refusal
      same(`the error of ${call.method}`, error?.code, refusal.code)
      return
    }
    if (error) throw error
    check?.(result)
  }

  async #single(key: string, entry: Entry): Promise<void> {
    const call = this.#draw(entry)
    this.#check(entry, call, await this.#make(key, call))
  }

  /** Fewer than the 32 calls beyond which reads may see later writes. Some have a signal that is aborted already. */
  async #burst(key: string, entry: Entry): Promise<void> {
    const dice = this.#dice
    const names = dice.some(2, 5, () => dice.pick(callsOf(this.#setting).ordered))
    const calls = names.flatMap((name) => dice.some(1, 6, () => this.#draw(entry, name)))
    const signals = calls.map(() => (dice.oneIn(30) ? AbortSignal.abort(ABORTED) : undefined))
    const outcomes = await Promise.all(
      calls.map((call, at) => this.#make(key, call, this.#bucket, signals[at])),
    )
    for (const [at, call] of calls.entries())
      if (signals[at]) same('an aborted call', outcomes[at]!.error?.code, ABORTED.code)
      else this.#check(entry, call, outcomes[at]!)
  }

  /** Hundreds of writes with equal options, which share their requests. */
  async #backlog(key: string, entry: Entry): Promise<void> {
    const [dice, { kind }] = [this.#dice, this.#setting]
    const setting = { ...this.#setting, hasNoOptions: true }
    const runs = [
      ...(kind === 'atomic' ? [] : [['set', 'set', 'delete']]),
      ['update'],
      ...(kind === 'documents' ? [['change']] : []),
    ]
    const calls = dice
      .some(2, 4, () => dice.pick(runs))
      .flatMap((names) =>
        dice.some(20, names[0] === 'change' ? 60 : 300, () => KEY_CALLS[dice.pick(names)]!(setting, entry)),
      )
    const outcomes = await Promise.all(calls.map((call) => this.#make(key, call)))
    for (const [at, call] of calls.entries()) this.#check(entry, call, outcomes[at]!)
  }

  /** A call that is aborted while it waits for its turn does nothing, and disturbs no other. */
  async #aborted(key: string, entry: Entry): Promise<void> {
    const next = () => this.#draw(entry, this.#dice.pick(callsOf(this.#setting).ordered))
    const [first, last, aborter] = [this.#draw(entry, 'set'), next(), new AbortController()]
    const calls = [
      this.#make(key, first),
      this.#make(key, next(), this.#bucket, aborter.signal),
      this.#make(key, last),
    ] as const
    aborter.abort(ABORTED)
    this.#check(entry, first, await calls[0])
    same('an aborted call', (await calls[1]).error?.code, ABORTED.code)
    this.#check(entry, last, await calls[2])
  }

  /** Another client makes any call between the read and the write of an update. */
  async #nested(key: string, entry: Entry): Promise<void> {
    const { kind } = this.#setting
    const [inner, whole, { siblings, found, value }] = [this.#draw(entry), valueFor(this.#setting), entry]
    const mark = this.#dice.below(2 ** 30)
    const edit = (old: Any) => (kind === 'documents' || isObject(old) ? { ...old, mark } : whole)
    let between: Promise<Outcome> | undefined
    const options = {
      ttlMs: Number.POSITIVE_INFINITY,
      ...(kind !== 'atomic' && { rerun: this.#dice.oneIn(2) }),
    }
    this.#story.push(['within update', options])
    const { result, error } = await outcomeOf(
      this.#bucket.update(
        key,
        async (old: unknown) => {
          between ??= this.#make(key, inner, this.#rival)
          await between
          return edit(old)
        },
        options,
      ),
    )
    this.#check(entry, inner, await between!)
    same(
      'the error of update',
      error && (error.code ?? `${error}`),
      kind === 'documents' && !options.rerun && found && !entry.found ? 'DOCUMENT_CHANGED' : undefined,
    )
    if (error) return
    if (kind === 'bucket' && !options.rerun) entry.write(edit(value), undefined, siblings)
    else entry.write(edit(entry.value))
    entry.version = result.version
  }

  async #bulk(): Promise<void> {
    const keys = this.#dice.some(0, 12, () => this.#dice.pick([...this.#entries.keys()]))
    if (this.#setting.kind !== 'atomic') {
      const deletes = this.#dice.oneIn(3)
      const options = optionsFor(this.#setting, deletes ? 'w' : 'ttlMs')
      const pairs = keys.map((key) => [key, deletes ? undefined : valueFor(this.#setting)])
      const items = function* () {
        for (const pair of pairs) {
          const item = deletes ? Buffer.from(pair[0]) : structuredClone(pair)
          yield item
          spoil(item)
        }
      }
      await this.#bucket[deletes ? 'deleteMany' : 'setMany'](items(), options)
      for (const [key, value] of pairs) this.#entries.get(key)!.write(value, daysOf(options))
    }
    const reads = await spoiling(this.#bucket, 'getMany', keys, optionsFor(this.#setting, 'r'))
    for (const [at, key] of keys.entries()) readCheck(this.#entries.get(key)!)(reads[at])
  }

  #live({ prefix = '', start = '', end = '\u{10ffff}' }: Any = {}): [string, Any][] {
    const keys = [...this.#entries.keys()].filter(
      (key) => key.startsWith(prefix) && inByteOrder(key, start) >= 0 && inByteOrder(key, end) < 0,
    )
    return keys
      .sort(inByteOrder)
      .flatMap((key) => (this.#entries.get(key)!.found ? [[key, this.#entries.get(key)!.value]] : []))
  }

  async #listing(): Promise<void> {
    const range = this.#dice.options(4, { prefix: KEYS, start: KEYS, end: KEYS })
    await this.#compareListing(this.#bucket, range, this.#live(range))
  }

  async #compareListing(source: Any, range: object, ascending: [string, Any][]): Promise<void> {
    const options = { ...range, ...this.#dice.options(2, { reverse: [true, false], limit: [1, 2, 1_000] }) }
    const method = this.#dice.pick(['keys', 'entries', 'page', 'count'])
    this.#story.push([method, options])
    const wanted = (options.reverse ? ascending.toReversed() : ascending).slice(
      0,
      method === 'page' ? undefined : options.limit,
    )
    const result = await spoiling(source, method, options)
    if (method === 'count') return same(method, result, wanted.length)
    if (method === 'keys')
      return same(
        method,
        await all(result),
        wanted.map(([key]) => key),
      )
    const entries = method === 'page' ? result.entries : await all(result)
    for (let page = result; page.cursor && entries.length <= wanted.length; entries.push(...page.entries))
      page = await source.page({ ...options, cursor: page.cursor })
    const printed = (some: unknown[]) => some.map((entry) => print(entry, this.#setting.kind === 'documents'))
    same(method, printed(entries), printed(wanted))
  }

  async #query(): Promise<void> {
    if (this.#setting.codec !== 'json') return
    const index = this.#bucket.index('list')
    await index.create()
    for (const equals of ['a', 'b', 1]) {
      const matches = (key: string) =>
        this.#entries.get(key)!.siblings.some(({ value }) => [value?.list].flat().includes(equals))
      await this.#compareListing(
        index,
        { equals },
        this.#live().filter(([key]) => matches(key)),
      )
    }
    await index.drop()
  }

  /** A watch shows the keys that are there, and then a new one. */
  async #watch(): Promise<void> {
    const [seen, entry] = [new Map(), new Entry()]
    this.#entries.set('new', entry)
    for await (const event of this.#bucket.watch({ signal: AbortSignal.timeout(100_000) })) {
      if (event.found) seen.set(event.key, event.value)
      if (event.key === 'new') break
      if (event.type !== 'ready') continue
      const call = this.#draw(entry, 'set')
      this.#check(entry, call, await this.#make('new', call))
    }
    same('watch', [...seen], this.#live(), true)
  }

  /** Expiry, the names of buckets, and a mirror or a lock. */
  async #ofKind(): Promise<void> {
    const [bucket, atomic] = [this.#bucket, this.#setting.kind === 'atomic']
    await bucket.set('brief', valueFor(this.#setting), { ttlMs: 1 })
    await sleep(atomic ? 400 : 5)
    same('expired', (await bucket.get('brief')).found, false)
    if (this.#live().length > 0)
      same('buckets', await all(this.#client.buckets({ prefix: this.#name, atomic })), [this.#name])
    if (!atomic) {
      const mirror = await bucket.mirror()
      const entries = [...mirror]
      await mirror.close()
      return same('mirror', entries, this.#live(), true)
    }
    const lock = await spoiling(bucket, 'lock', 'lock', { label: 'mine', ttlMs: 600_000 })
    same(
      'held',
      [(await bucket.holder('lock')).label, await this.#rival.tryLock('lock')],
      ['mine', undefined],
    )
    await lock.release()
    same('released', await bucket.holder('lock'), undefined)
  }
}
