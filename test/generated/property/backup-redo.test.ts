/** A backup that copies keys one by one beside transfers, and rolls forward. Each simpler rule must fail. */
import test from 'ava'
import { RedoLog } from '../../../src/backup/take/redo-log.js'
import { NO_NAMES } from '../../../src/protocol/atomic/names.js'
import { atomicValueOf, encodeAccepted } from '../../../src/protocol/atomic/register.js'
import { rolledForward, type Standing, type Touch } from '../../../src/protocol/backups/redo.js'
import { cases } from '../../support/full-run.js'
import { Prng } from '../sim/prng.js'

const ACCOUNTS = ['a', 'b', 'c', 'd']
/** Transactions only write it, and single calls only delete it. */
const NOTE = 'note'
const MONEY = 6
const NOTHING = new Uint8Array(0)

type Task = Generator<void, void>
type Scan = Map<number, readonly Touch[]>

interface Key {
  value: number | undefined
  version: number
  /** The ballots of two keys have nothing to do with each other. */
  ballot: number
  holder: number | undefined
}

function objectOf(version: number, value: number | undefined): Uint8Array {
  const bytes = value === undefined ? undefined : Buffer.from(String(value))
  const state = { version, value: bytes, attributes: NOTHING, expiryMs: 0, wallMs: 0 }
  return encodeAccepted(version, { ...state, names: NO_NAMES, horizon: 0 })
}

function valueIn(object: Uint8Array | undefined): number | undefined {
  const current = atomicValueOf(object)
  return current && Number(Buffer.from(current.value))
}

class World {
  readonly scans: Scan[] = []
  readonly rows = new Map<string, Uint8Array>()
  /** The notes that were there at some time since the backup began. */
  notes = new Set<number | undefined>()
  readonly #prng: Prng
  readonly #keys = new Map<string, Key>()
  readonly #records: Scan = new Map()
  readonly #ids: number[]

  constructor(seed: number) {
    this.#prng = new Prng(`redo ${seed}`)
    this.#ids = this.#shuffled([...Array(42).keys()])
    for (const name of [...ACCOUNTS, NOTE]) {
      const ballot = 1 + this.#prng.below(100)
      this.#keys.set(name, { value: name === 'a' ? MONEY : undefined, version: 1, ballot, holder: undefined })
    }
    const tasks = [this.#client(), this.#client(), this.#client(), this.#deletes(), this.#backup()]
    while (tasks.length > 0) {
      const at = this.#prng.below(tasks.length)
      for (let steps = this.#prng.chance(0.25) ? 30 : 1; steps > 0; steps--)
        if (tasks[at]!.next().done) steps = tasks.splice(at, 1).length
    }
  }

  #shuffled<Item>(items: readonly Item[]): Item[] {
    const left = [...items]
    return items.map(() => left.splice(this.#prng.below(left.length), 1)[0]!)
  }

  *#pause(steps: number): Task {
    for (let left = this.#prng.below(steps); left > 0; left--) yield
  }

  *#client(): Task {
    for (let id = this.#ids.pop(); id !== undefined; id = this.#ids.pop()) {
      const rich = ACCOUNTS.filter((name) => this.#keys.get(name)!.value !== undefined)
      const from = this.#shuffled(rich)[0] ?? 'a'
      const [to, other] = this.#shuffled(ACCOUNTS.filter((name) => name !== from)) as [string, string]
      const further = [other, NOTE].filter(() => this.#prng.chance(0.3))
      const stamps = new Map<string, number>()
      for (const name of [from, to, ...further].sort()) {
        const key = this.#keys.get(name)!
        do yield
        while (key.holder !== undefined)
        key.holder = id
        stamps.set(name, ++key.ballot)
      }
      const [has = 0, gets = 0] = [from, to].map((name) => this.#keys.get(name)!.value)
      const amount = this.#prng.chance(0.3) ? Math.min(1, has) : has
      const writes = { [from]: has - amount || undefined, [to]: gets + amount || undefined, [NOTE]: id }
      const touches = [...stamps].map(([name, stamp]) => {
        const written = name in writes ? objectOf(stamp, writes[name]) : NOTHING
        return { rowKey: Buffer.from(name), stamp, written }
      })
      this.#records.set(id, touches)
      if (stamps.has(NOTE)) this.notes.add(id)
      yield* this.#finish(id)
    }
  }

  *#finish(id: number): Task {
    for (const { rowKey, stamp, written } of this.#records.get(id)!) {
      yield
      const key = this.#keys.get(String(rowKey))!
      if (key.holder !== id) continue
      key.holder = undefined
      if (written.length > 0) [key.value, key.version] = [valueIn(written), stamp]
    }
  }

  *#deletes(): Task {
    const key = this.#keys.get(NOTE)!
    for (let left = 8; left > 0; left--) {
      yield* this.#pause(30)
      if (key.holder === undefined) [key.value, key.version] = [undefined, ++key.ballot]
    }
  }

  *#scan(): Task {
    const found: Scan = new Map()
    for (let id = 0; id < 42; id++) {
      yield
      if (!this.#records.has(id)) continue
      found.set(id, this.#records.get(id)!)
      if (this.#keys.values().some(({ holder }) => holder === id)) yield* this.#finish(id)
    }
    this.scans.push(found)
  }

  *#backup(): Task {
    yield* this.#pause(60)
    const { value, holder } = this.#keys.get(NOTE)!
    this.notes = new Set([undefined, value, holder])
    yield* this.#scan()
    for (const [name, key] of this.#shuffled([...this.#keys])) {
      yield* this.#pause(15)
      // A tombstone may have been collected.
      if (key.value !== undefined || this.#prng.chance(0.3))
        this.rows.set(name, objectOf(key.version, key.value))
    }
    yield* this.#scan()
    yield* this.#scan()
  }
}

/** `standings`: what the news of each scan count as. Undefined: they are left out. */
async function faultIn(
  world: World,
  standings: readonly (Standing | undefined)[],
): Promise<string | undefined> {
  await using log = new RedoLog()
  for (const [at, scan] of world.scans.entries()) {
    const news = [...scan].filter(([id]) => !world.scans[at - 1]?.has(id)).map(([, touches]) => touches)
    if (standings[at] !== undefined) await log.add(news, standings[at])
  }
  const rows = new Map(world.rows)
  for await (const page of log.writes())
    for (const { rowKey, object } of page) {
      const rolled = rolledForward(rows.get(String(rowKey)), object)
      if (rolled !== undefined) rows.set(String(rowKey), rolled)
    }
  const money = ACCOUNTS.reduce((sum, name) => sum + (valueIn(rows.get(name)) ?? 0), 0)
  if (money !== MONEY) return 'a part of a transaction'
  return world.notes.has(valueIn(rows.get(NOTE))) ? undefined : 'a value that was deleted before'
}

test('a backup has all the money, and no value that was deleted before it began', async (t) => {
  for (let seed = 0; seed < cases(2_500); seed++)
    t.is(await faultIn(new World(seed), ['old', 'taken', 'late']), undefined, `seed ${seed}`)
})

for (const [rule, standings] of [
  ['nothing is rolled forward', []],
  ['the records are read only once after the keys', ['old', 'taken']],
  ['all of the last scan is taken', ['old', 'taken', 'taken']],
  ['old transactions are rolled forward', ['taken', 'taken', 'late']],
  ['old transactions do not stop earlier writes', [undefined, 'taken', 'late']],
] as const)
  test(`some seed fails if ${rule}`, async (t) => {
    let seed = 0
    while (seed < 1_000 && (await faultIn(new World(seed), standings)) === undefined) seed++
    t.true(seed < 1_000)
  })
