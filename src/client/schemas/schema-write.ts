/**
 * A write through a schema stores a value that reads back as the schema's output, or it is refused. So each write finds
 * that output, makes the value to store of it, and reads that back. It never looks for an input that gives a wanted output.
 */
import { FOREIGN, Patch, type PatchRules } from './patch.js'
import {
  type Accepted,
  invalid,
  Refusal,
  type Rejected,
  type Run,
  type SchemaRunner,
  type Side,
  type Stored,
} from './schema-runner.js'
import {
  copyOf,
  differences,
  fingerprint,
  isBranch,
  isFields,
  isInstance,
  isSame,
  jsonForm,
  jsonTree,
  keepsGiven,
  mapLeaves,
  nameOf,
  namesIn,
  overlaid,
  type Path,
  partAt,
  partOf,
  withPart,
} from './trees.js'

const WAY_OUT =
  'Convert the value before you write it and let the schema only check it, or convert it with z.codec in a schema without one-way transforms'

const COERCE =
  'JSON has no such type, so let the schema make it of a text, as z.coerce.date() and z.coerce.bigint() do'

function oneWay(path: Path, read?: Rejected, wayOut = WAY_OUT): Refusal {
  const reason = `${nameOf(path)} would not read back as the schema's output${read ? ` (${read.reason})` : ''}`
  return new Refusal(`${reason}. ${wayOut}`, read?.issues, read?.cause)
}

function refuse(output: unknown, read: Stored | Rejected): never {
  if (read.reason === undefined) throw oneWay(differences(output, read.output)[0]!)
  const [path = []] = read.paths
  const part = partAt(output, path)
  throw oneWay(path, read, part === jsonForm(part) ? WAY_OUT : `${COERCE}, or use z.codec`)
}

/** The read, if it gives this output. */
function readingAs(output: unknown, read: Stored | Rejected): Stored | undefined {
  return read.reason === undefined && isSame(read.output, output) ? read : undefined
}

/** True for an instance that a copy of the output shares with it. */
function isShared(leaf: unknown): boolean {
  return isInstance(leaf) && copyOf(leaf) === leaf
}

export function accepted(run: Run): Accepted {
  if (run.reason !== undefined) throw invalid(run)
  return run
}

/** For a write that builds on nothing. Throws a Refusal, as all else here. */
export async function storedWhole(
  runner: SchemaRunner,
  value: unknown,
  takes: Side | undefined,
): Promise<Stored> {
  return storedOutput(runner, accepted(await runner.outputOf(value, takes)))
}

async function storedOutput(runner: SchemaRunner, { output }: Accepted): Promise<Stored> {
  const read = await runner.readBack(await runner.inputFor(output))
  return readingAs(output, read) ?? refuse(output, read)
}

/**
 * Refuses an edited part that the output lacks and that is unread: the schema drops it, computes it, or has a fallback in its place.
 * `olds` are the parts that were read at this place. For an element, those are all elements, since it may have moved.
 */
export async function checkHeeded(
  runner: SchemaRunner,
  run: Accepted,
  given: unknown,
  olds: readonly unknown[],
  path: Path = [],
): Promise<void> {
  const now = partAt(run.output, path)
  const isKeptBy = (part: unknown) => isSame(given, part) || keepsGiven(given, part)
  if (isKeptBy(now) || olds.some((old) => isSame(old, given))) return
  const elements = typeof path.at(-1) === 'number' && partAt(run.output, path.slice(0, -1))
  if (Array.isArray(elements) && elements.some(isKeptBy)) return
  // Encoding has dropped or moved a part that the input lacks.
  if (
    partAt(run.input, path) === undefined
      ? now === undefined
      : !(await runner.matters(run.input, path, FOREIGN))
  )
    throw new Refusal(
      now === undefined
        ? `the schema drops ${nameOf(path)}. Leave it out, or declare it`
        : `the schema ignores what was given for ${nameOf(path)}. Give a value that needs no fallback, or edit the fields that it is computed from`,
    )
  const oldElements = olds.filter(Array.isArray).flat()
  const unedited = new Set(oldElements.map((old) => fingerprint(old)))
  for (const step of Array.isArray(given) ? given.keys() : namesIn([given])) {
    const part = partOf(given, step)
    if (typeof step === 'string')
      await checkHeeded(
        runner,
        run,
        part,
        olds.map((old) => partOf(old, step)),
        [...path, step],
      )
    else if (!unedited.has(fingerprint(part)))
      await checkHeeded(runner, run, part, oldElements, [...path, step])
  }
}

/** One update of a value. It has the runs of all versions that were read, the newest first, and there may be none. */
export class SchemaUpdate {
  readonly #runner: SchemaRunner
  #versions: readonly Accepted[]
  readonly #rules: PatchRules

  constructor(runner: SchemaRunner, versions: readonly Accepted[], rules: PatchRules) {
    this.#runner = runner
    this.#versions = versions
    this.#rules = rules
  }

  async stored(returned: unknown): Promise<Stored> {
    if (this.#versions.length === 0) {
      const run = accepted(await this.outputOf(returned))
      await checkHeeded(this.#runner, run, returned, [])
      return storedOutput(this.#runner, run)
    }
    const handed = this.#versions[0]!.output
    this.#versions = await Promise.all(this.#versions.map((version) => this.#unedited(version)))
    const isOneWay = !(await this.#wholeForm())
    // An instance may differ in private, so only the wrapper of one stored value may stay, in its place.
    if (isOneWay)
      mapLeaves(returned, (leaf, path) => {
        if (!isShared(leaf) || jsonForm(leaf) !== leaf) return
        const stored = partAt(this.#versions[0]!.input, path)
        if (leaf !== partAt(handed, path) || stored === undefined || isBranch(stored)) throw oneWay(path)
      })
    const run = accepted(await this.#outputOf(returned, isOneWay))
    const { output } = run
    if (isOneWay) await this.#checkShown(returned, run)
    await checkHeeded(
      this.#runner,
      run,
      returned,
      this.#versions.map((version) => version.output),
    )
    const inPlace = readingAs(output, await this.#patched(output, { isOneWay }))
    if (inPlace) return inPlace
    const other = await this.#patched(
      output,
      isOneWay ? { isOneWay, fills: 'nothing' } : { replaces: 'read' },
    )
    const replaced = readingAs(output, other)
    if (replaced) return replaced
    if (isOneWay || !(await this.#whole(output))) refuse(output, other)
    const [path = []] = other.reason === undefined ? differences(output, other.output) : other.paths
    throw new Refusal(
      `${nameOf(path)} would not read back beside stored data that the schema does not show. Write the whole value with set, run migrate({ overwrite: true }), or use a bucket without the schema`,
    )
  }

  /** `merged` is what siblings read as. `differs`: a stored field still reads as another value, or the output cannot be stored. */
  async migrated(
    merged: unknown,
    overwrites: boolean,
  ): Promise<{ stored: Stored | undefined; differs: boolean }> {
    const [newest, sibling] = this.#versions as [Accepted, Accepted?]
    if (!sibling && isSame(newest.input, newest.output)) return { stored: undefined, differs: false }
    if (sibling) this.#versions = [await this.stored(merged)]
    const { output } = this.#versions[0]!
    const whole = (await this.#wholeForm())?.input ?? jsonTree(output)
    let differs = false
    const onConflict = () => {
      differs = true
    }
    for (const replaces of [...(overwrites ? ['shown' as const] : []), 'renamed' as const, undefined]) {
      const stored = readingAs(output, await this.#patched(output, { replaces, onConflict }))
      if (!stored) continue
      const isShown = (path: Path) => partAt(whole, path) !== undefined
      return { stored, differs: differs || differences(stored.input, whole).some(isShown) }
    }
    return { stored: undefined, differs: true }
  }

  /** What the schema makes of a value that the function of this update may return. */
  async outputOf(returned: unknown): Promise<Run> {
    return this.#outputOf(returned, this.#versions.length > 0 && !(await this.#wholeForm()))
  }

  /** An output that the schema would convert again is no input. The stored value with the edits is one. */
  async #outputOf(returned: unknown, isOneWay: boolean): Promise<Run> {
    if (!isOneWay) return this.#runner.outputOf(returned, 'output')
    const { input, output } = this.#versions[0]!
    const edited = await new Patch(this.#runner, input, output, { isOneWay, fills: 'nothing' }).to(returned)
    return this.#runner.outputOf(edited, 'input')
  }

  /** The function may have changed an instance in place, so this one has fresh ones. */
  async #unedited({ input, output }: Accepted): Promise<Accepted> {
    let hasShared = false
    mapLeaves(output, (leaf) => (hasShared ||= isShared(leaf)))
    if (!hasShared) return { input, output }
    const fresh = accepted(await this.#runner.run(input)).output
    return { input, output: mapLeaves(output, (leaf, path) => (isShared(leaf) ? partAt(fresh, path) : leaf)) }
  }

  /** What `set` would store of the output that was read. Undefined if it would be refused. */
  async #wholeForm(): Promise<Accepted | undefined> {
    const [newest] = this.#versions as [Accepted]
    return isSame(newest.input, newest.output) ? newest : this.#whole(newest.output)
  }

  async #whole(output: unknown): Promise<Stored | undefined> {
    return readingAs(output, await this.#runner.readBack(await this.#runner.inputFor(output)))
  }

  /** Beside a one-way field, nothing shows that an edit was only tidied. So it must read back as it is, apart from its spelling. */
  async #checkShown(returned: unknown, run: Accepted): Promise<void> {
    const before = this.#versions[0]!.output
    for (const path of differences(before, returned)) {
      const [old, given, now] = [before, returned, run.output].map((value) => partAt(value, path))
      const isUnknown = old === undefined && now === undefined
      const isShown =
        given === undefined
          ? !isSame(old, now) || (await this.#isDefault(run, path))
          : isUnknown || keepsGiven(given, now)
      if (!isShown) throw oneWay(path)
    }
  }

  /** For a field that the input lacks: the schema declares it, and does not make it of data that reads hide. */
  async #isDefault({ input, output }: Accepted, path: Path): Promise<boolean> {
    if (!isFields(partAt(input, path.slice(0, -1)))) return false
    const hidden = differences(input, output).filter((one) => partAt(output, one) === undefined)
    const bare = await this.#runner.run(hidden.reduce((all, one) => withPart(all, one, undefined), input))
    if (bare.reason !== undefined || !isSame(partAt(bare.output, path), partAt(output, path))) return false
    return this.#runner.matters(input, path, FOREIGN)
  }

  /** Of siblings, each keeps what only it holds, and the newest wins. */
  async #patched(output: unknown, rules: PatchRules): Promise<Stored | Rejected> {
    const runner = this.#runner
    const after = await runner.inputFor(output)
    let all: unknown
    for (const { input, output: shown } of this.#versions) {
      const before = isSame(input, shown) ? input : await runner.inputFor(shown)
      all = overlaid(await new Patch(runner, input, before, { ...this.#rules, ...rules }).to(after), all)
    }
    return runner.readBack(all)
  }
}
