/**
 * A copy of a bucket reads as its original, or the command says what differs. Each seed makes a random bucket, copies it
 * in one way, and runs the commands that the output names. The target may hold other keys, or an earlier copy. The seeds
 * of a group share a cluster and its backups.
 */
import assert from 'node:assert/strict'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import test, { type ExecutionContext } from 'ava'
import { RANGES } from '../../../src/backup/files/range-file.js'
import { entryIn, fieldsOf, lineOf } from '../../../src/cli/commands/import-export/entry.js'
import { connect } from '../../../src/client/node.js'
import { startNodes } from '../../../src/testing/nodes.js'
import { Prng } from '../../generated/sim/prng.js'
import { cacheBackups, interruptedAt } from './cached-backups.js'
import { run } from './command.js'
import {
  type KeyView,
  RandomBucket,
  randomProperties,
  setProperties,
  settingsOf,
  viewOf,
  type World,
} from './random-bucket.js'
import { failureOf, GROUP_TIMEOUT_MS, seedGroups } from './seeds.js'

/** A way to copy, and what has happened to its target before. Seeds take them in turn. */
const STORIES = [
  ['table or files'],
  ['overwrite'],
  ['import', 'older export'],
  ...(['import', 'into'] as const).flatMap((way) =>
    (['nothing', 'other keys', 'rehearsal', 'same copy', 'interrupted copy'] as const).map(
      (past) => [way, past] as const,
    ),
  ),
] as const

class Seed {
  readonly number: number
  readonly bucket: RandomBucket
  readonly #world: World
  readonly #folder: string
  readonly #random: Prng
  readonly #story: (typeof STORIES)[number]
  #target = ''
  #original!: Awaited<ReturnType<Seed['look']>>

  constructor(number: number, world: World, folder: string) {
    this.number = number
    this.#story = STORIES[number % STORIES.length]!
    this.#world = world
    this.#folder = folder
    this.#random = new Prng(`copies/${number}`)
    this.bucket = new RandomBucket(this.#nameFor('original'), this.#random.split('bucket'))
  }

  #nameFor(way: string): string {
    return `${way}-${this.number}${this.#random.pick(['', '@grouped', " ä'"])}`
  }

  async fill(): Promise<void> {
    const [world, random, { name }] = [this.#world, this.#random, this.bucket]
    // Properties that come after the writes hide siblings, and leave values without an expiry.
    if (random.chance(0.3)) await setProperties(world, name, randomProperties(random))
    await this.bucket.write(world)
    if (random.chance(0.5)) await setProperties(world, name, randomProperties(random))
    if (random.chance(0.3)) await this.bucket.writeAtomic(world)
    for (const flags of [[], ['--atomic'], ...(name.endsWith('@grouped') ? [['--grouped']] : [])])
      if (random.chance(0.15)) await this.#must('index', 'create', name, random.pick(['n', 'a.b']), ...flags)
  }

  async look(name: string) {
    const [world, { codec }] = [this.#world, this.bucket]
    const [plain, atomic] = [await viewOf(world, name, codec), await viewOf(world, name, codec, true)]
    return { plain, atomic, ...(await settingsOf(world, name)) }
  }

  /** Runs before the backup. */
  async prepareTarget(): Promise<void> {
    const [world, random, [way, past]] = [this.#world, this.#random, this.#story]
    if (past === undefined) return
    this.#target = this.#nameFor(way)
    if (random.chance(0.5)) await setProperties(world, this.#target, randomProperties(random))
    if (past === 'other keys') {
      const other = new RandomBucket(this.#target, random.split('other'), this.bucket.codec)
      await other.write(world)
      if ((await world.db.atomic(this.bucket.name).count()) > 0) await other.writeAtomic(world)
    }
    if (past !== 'rehearsal') return
    // A second backup would cost more than all seeds of an ordinary run.
    await this.#must('export', this.bucket.name, this.#file)
    await this.#must('import', this.#target, this.#file)
    await this.bucket.moveOn(world)
  }

  get #file(): string {
    return join(this.#folder, `${this.number}.ndjson`)
  }

  async copy(): Promise<void> {
    const [{ name }, [way]] = [this.bucket, this.#story]
    const backup = join(this.#folder, 'backup')
    const restore = ['restore', backup, '--bucket', name]
    this.#original = await this.look(name)
    if (way === 'import') return this.#exported(this.#random.chance(0.7) ? [] : ['--from', backup])
    if (way === 'into') return this.#restored(this.#target, [...restore, '--into', this.#target])
    if (way === 'table or files')
      return this.#flattened(this.#random.pick(['table.csv', 'table.tsv', 'files/']))
    await this.#spoil()
    await this.#restored(name, [...restore, '--overwrite', '--prune'])
  }

  async #must(...args: string[]): Promise<string> {
    // A random bucket may have only atomic keys.
    const isPlain = ['import', 'export', 'clear'].includes(args[0]!) && !args.includes('--atomic')
    const { code, said } = await run(this.#world.url, ...args, ...(isPlain ? ['--plain'] : []))
    assert.equal(code, 0, `${args.join(' ')}: ${said}`)
    return said
  }

  async #spoil(): Promise<void> {
    const [world, random, { bucket }] = [this.#world, this.#random, this]
    if (random.chance(0.3)) await setProperties(world, bucket.name, randomProperties(random))
    if (this.#original.atomic.size > 0) await bucket.writeAtomic(world)
    const how = random.pick(['clear', 'write', 'reverse'] as const)
    await (how === 'clear' ? world.db.bucket(bucket.name).clear() : bucket[how](world))
  }

  async #exported(from: string[]): Promise<void> {
    const [file, target, [, past]] = [this.#file, this.#target, this.#story]
    let said = await this.#must('export', this.bucket.name, file, ...from)
    if (past === 'same copy') await this.#must('import', target, file)
    if (past === 'older export') await this.#importAsOlder()
    if (past === 'interrupted copy') {
      const bytes = readFileSync(file)
      writeFileSync(`${file}.part`, bytes.subarray(0, this.#random.below(bytes.length)))
      await run(this.#world.url, 'import', target, `${file}.part`)
    }
    said += await this.#imported(file, 'plain')
    if (said.includes('add --atomic')) {
      said += await this.#must('export', this.bucket.name, `${file}.gz`, '--atomic', ...from)
      said += await this.#imported(`${file}.gz`, 'atomic')
    }
    await this.#judge('export and import', target, said, () => this.#must('import', target, file))
  }

  /** The import must count the keys that the file lacks. */
  async #imported(file: string, kind: 'plain' | 'atomic'): Promise<string> {
    const args = ['import', this.#target, file, ...(kind === 'atomic' ? ['--atomic'] : [])]
    const said = await this.#must(...args)
    const [, told = 0, command] = /keeps at least (\d+) key.*again: rotunda (.*)/.exec(said) ?? []
    const copy = await viewOf(this.#world, this.#target, this.bucket.codec, kind === 'atomic')
    assert.equal(+told, copy.size - this.#original[kind].size, `other keys are miscounted\n${said}`)
    if (command === undefined) return said
    await this.#must(...wordsOf(command))
    return this.#must(...args)
  }

  /** Releases before 0.7.0 sorted siblings as text, and did not say that a value never expires. */
  async #importAsOlder(): Promise<void> {
    const lines = readFileSync(this.#file, 'utf8')
      .trimEnd()
      .split('\n')
      .map(entryIn)
      .map(({ key, versions }) => {
        const older = versions.map((one) => ({ ...one, expiresAt: one.expiresAt ?? undefined }))
        return lineOf({ key, versions: older.sort((a, b) => (fieldsOf(a) < fieldsOf(b) ? -1 : 1)) })
      })
    writeFileSync(`${this.#file}.old`, lines.join('\n'))
    const said = await this.#must('import', this.#target, `${this.#file}.old`)
    const copy = await viewOf(this.#world, this.#target, this.bucket.codec)
    for (const [key, { versions, newest }] of this.#original.plain) {
      const read = copy.get(key)!
      if (read.versions.length < versions.length) assert.match(said, /resolve: newest/)
      else if (!isDeepStrictEqual(read.versions, versions)) assert.match(said, /got the ttlSeconds/)
      else if (!isDeepStrictEqual(read.newest, newest)) assert.match(said, /exports before 0.7.0/)
    }
  }

  async #restored(target: string, args: string[]): Promise<void> {
    const [, past] = this.#story
    if (past === 'same copy') await this.#must(...args)
    if (past === 'interrupted copy')
      assert.equal(
        (await interruptedAt(this.#random.below(RANGES), () => run(this.#world.url, ...args))).code,
        1,
      )
    let said = await this.#must(...args)
    if (said.includes('--atomic')) said = await this.#must(...args, '--atomic')
    const [, told, command] = /still differs from the backup in (\d+) key.*run: rotunda (.*)/.exec(said) ?? []
    if (command !== undefined) {
      assert.ok(past === 'rehearsal' || past === 'other keys', `an equal copy is said to differ\n${said}`)
      const mended = await this.#must(...wordsOf(command))
      assert.match(mended, new RegExp(`^${told} keys? reads? differently`, 'm'), said + mended)
      assert.doesNotMatch(mended, /still differs/)
    }
    const again = [...args.filter((arg) => arg !== '--overwrite'), '--overwrite']
    await this.#judge(`restore ${args[4]}`, target, said, () => this.#must(...again))
  }

  /** Only a bucket that resolves siblings may read differently, and only until the named commands have run. */
  async #judge(way: string, target: string, said: string, copyAgain: () => Promise<string>): Promise<void> {
    const original = this.#original
    const same = (what: string, copy: unknown, wanted: unknown) =>
      assert.ok(
        isDeepStrictEqual(copy, wanted),
        `${way}: ${what}: ${shown(copy)}\nnot ${shown(wanted)}\n${said}`,
      )
    const sameKeys = (what: string, copy: Map<string, KeyView>, wanted: Map<string, KeyView>) => {
      for (const key of new Set([...copy.keys(), ...wanted.keys()]))
        same(`${what} ${key}`, { ...copy.get(key), tombstones: 0 }, { ...wanted.get(key), tombstones: 0 })
    }
    let copy = await this.look(target)
    const hides = copy.properties.resolve === 'newest' && original.properties.resolve !== 'newest'
    const conflicts = [...original.plain].filter(([, { versions }]) => versions.length > 1)
    if (hides && conflicts.length > 0) {
      assert.match(said, /resolve: newest.*siblings/, `${way}: siblings are hidden\n${said}`)
      await setProperties(this.#world, target, {})
      await copyAgain()
    }
    const [, body] = /properties.*curl -X PUT -d '(.*?)' /.exec(said) ?? []
    if (body !== undefined) await setProperties(this.#world, target, JSON.parse(body))
    for (const [, rest] of said.matchAll(/rotunda index create NEW (.*)/g))
      await this.#must('index', 'create', target, ...rest!.split(' '))
    const before = copy
    copy = await this.look(target)
    if (!hides) sameKeys('at first, the key', before.plain, original.plain)
    sameKeys('the key', copy.plain, original.plain)
    sameKeys('the atomic key', copy.atomic, original.atomic)
    if ([...original.plain].some(([key, { tombstones }]) => tombstones > copy.plain.get(key)!.tombstones))
      assert.match(said, /concurrent delete/, `${way}: tombstones are left out\n${said}`)
    // Without --atomic, atomic keys and their indexes are not asked for.
    const kinds = original.atomic.size > 0 ? 2 : 1
    same('indexes', copy.indexes.slice(0, kinds), original.indexes.slice(0, kinds))
    // An export cannot know the properties that the user has given the new bucket.
    if (way.startsWith('restore') || !isDeepStrictEqual(original.properties, DEFAULTS))
      same('properties', copy.properties, original.properties)
  }

  /** A table and a directory hold less than a key has. */
  async #flattened(place: string): Promise<void> {
    const [path, target] = [join(this.#folder, `${this.number}-${place}`), this.#nameFor('flat')]
    const isTable = !place.endsWith('/')
    const exported = await run(this.#world.url, 'export', this.bucket.name, path, '--plain')
    const imported = await run(
      this.#world.url,
      'import',
      target,
      path,
      ...(isTable ? ['--key-field', 'key'] : []),
    )
    const said = exported.said + imported.said
    const copy = await viewOf(this.#world, target, this.bucket.codec)
    const reported = [...said.matchAll(/; (\d+) not (exported|stored)/g)].reduce((sum, [, n]) => sum + +n!, 0)
    assert.equal(copy.size + reported, this.#original.plain.size, `${place}: keys are missing\n${said}`)
    for (const [key, { versions }] of copy) {
      const [[one], wanted] = [versions, this.#original.plain.get(key)!.versions]
      const read = (value: string) => (isTable ? JSON.parse(Buffer.from(value, 'latin1').toString()) : value)
      assert.deepEqual(
        [read(one!.value)],
        wanted.map(({ value }) => read(value)),
        `${place}: ${key}\n${said}`,
      )
      if (one!.rest !== wanted[0]!.rest || one!.contentType !== wanted[0]!.contentType)
        assert.match(said, /metadata or a content type.*\.ndjson/, `${place}: ${shown(wanted)}\n${said}`)
    }
  }
}

/** As a shell splits a command. */
function wordsOf(command: string): string[] {
  return command.match(/('[^']*'|\\'|[^ '])+/g)!.map((word) => word.replace(/'([^']*)'|\\(')/g, '$1$2'))
}

const DEFAULTS = { r: 'quorum', w: 'quorum', sloppy: true, resolve: 'siblings', ttlSeconds: null }

function shown(value: unknown): string {
  return JSON.stringify(value, (_, one) =>
    one instanceof Map ? [...one] : typeof one === 'bigint' ? `${one}` : one,
  )
}

/** Returns the failures. */
async function play(t: ExecutionContext, numbers: number[], size: 1 | 3): Promise<string[]> {
  if (numbers.length === 0) return []
  let stoppedMs: number | undefined
  const nodes = await startNodes({ sites: { default: size }, n: size }, () => stoppedMs ?? Date.now())
  const folder = mkdtempSync(join(tmpdir(), 'rotunda-copies-'))
  const setClock = (wallMs: number | undefined) => {
    stoppedMs = wallMs
  }
  const worldAt = async (url: string) => ({
    url,
    db: await connect(url, { direct: false, timeoutMs: 30_000 }),
    setClock,
  })
  const [world, alone] = [await worldAt(nodes.urls[0]!), await worldAt(nodes.urls.at(-1)!)]
  const uncache = cacheBackups()
  try {
    const seeds = numbers.map((number) => new Seed(number, world, folder))
    for (const seed of seeds) await seed.fill()
    if (size > 1) {
      nodes.cut(['n3'])
      await Promise.all(seeds.flatMap(({ bucket }) => [bucket.writeAlone(world), bucket.writeAlone(alone)]))
      await nodes.heal()
    }
    for (const seed of seeds) await seed.prepareTarget()
    t.like(await run(world.url, 'backup', join(folder, 'backup')), { code: 0 })
    const failures: string[] = []
    for (const seed of seeds) failures.push(...(await failureOf(seed.number, () => seed.copy())))
    return failures
  } finally {
    uncache()
    await Promise.all([world.db.close(), alone.db.close()])
    await nodes.stopAll()
    rmSync(folder, { recursive: true })
  }
}

for (const group of seedGroups(STORIES.length, 250))
  test.serial(
    `copies of random buckets read as their originals, seeds ${group[0]} to ${group.at(-1)}`,
    async (t) => {
      t.timeout(GROUP_TIMEOUT_MS)
      // Three nodes cost twice as much as one.
      const [three, one] = [group.filter((seed) => seed % 5 === 0), group.filter((seed) => seed % 5 !== 0)]
      const failures = [...(await play(t, one, 1)), ...(await play(t, three, 3))]
      t.is(failures.length, 0, failures.join('\n\n'))
    },
  )
