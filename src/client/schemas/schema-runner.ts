/** Runs a schema for one write: forwards, backwards if it can encode, and through the codec as a later read would. */
import { isDate } from '../../common/values/realms.js'
import { type Codec, issueText, type Schema } from '../codecs.js'
import type { Deadline } from '../deadline.js'
import {
  copyOf,
  differences,
  fingerprint,
  isSame,
  isWithin,
  jsonForm,
  mapLeaves,
  nameOf,
  type Path,
  partAt,
  withPart,
} from './trees.js'

export type Side = 'input' | 'output'

/** Why nothing can be written. ValueCoder makes a CodecError of it. */
export class Refusal extends Error {
  declare readonly issues: readonly unknown[] | undefined
  /** The fault is in the stored value. */
  declare readonly isStored: boolean
  constructor(reason: string, issues?: readonly unknown[], cause?: unknown, isStored = false) {
    super(reason, { cause })
    this.issues = issues
    this.isStored = isStored
  }
}

/** A run in which the schema has accepted `input`. */
export interface Accepted {
  readonly input: unknown
  readonly output: unknown
  readonly reason?: undefined
}

export interface Rejected {
  readonly reason: string
  /** Where the faults are. */
  readonly paths: readonly Path[]
  readonly issues?: readonly unknown[]
  readonly cause?: unknown
}

export type Run = Accepted | Rejected
export type Stored = Accepted & { readonly bytes: Uint8Array }

/** By chance, a random default passes for the effect of a field once in 4 ** 16 times at most. */
const CONFIRMATIONS = 16

export function invalid({ reason, issues, cause }: Rejected): Refusal {
  return new Refusal(`the new value is invalid: ${reason}`, issues, cause)
}

type Issues = Parameters<typeof issueText>[0]['issues']

function rejected(issues: Issues): Rejected {
  const paths = Array.from(issues, ({ path = [] }) => Array.from(path, (step) => Object(step).key ?? step))
  return { reason: issueText({ issues }), issues, paths }
}

/** What Zod has beyond Standard Schema. Only `_zod.run` tells how far it got with a value that it cannot encode. */
interface Reversible {
  encodeAsync?(output: unknown): Promise<unknown>
  readonly _zod?: { run?(payload: object, context: object): Promise<{ value: unknown }> }
}

export class SchemaRunner {
  readonly #schema: Schema & Reversible
  readonly #codec: Codec
  readonly #deadline: Deadline

  constructor(schema: Schema, codec: Codec, deadline: Deadline) {
    this.#schema = schema
    this.#codec = codec
    this.#deadline = deadline
  }

  async run(input: unknown): Promise<Run> {
    if (this.#deadline.leftMs <= 0) await this.#deadline.holds(undefined)
    const copy = copyOf(input)
    try {
      const result = await this.#schema['~standard'].validate(copy)
      return result.issues === undefined ? { input, output: result.value } : rejected(result.issues)
    } catch (cause) {
      return { reason: `the schema threw ${cause}`, cause, paths: [[]] }
    }
  }

  /** Runs the schema backwards. Zod can, unless it has a one-way transform. `issues` say why this is no output. */
  async #encoded(
    output: unknown,
  ): Promise<{ readonly input?: unknown; readonly issues?: Issues } | undefined> {
    return await this.#schema.encodeAsync?.(copyOf(output)).then(
      (input) => ({ input }),
      (error) => (error?.issues ? { issues: error.issues } : undefined),
    )
  }

  /** What stands for an output in the store, apart from the form of its dates. */
  async inputFor(output: unknown): Promise<unknown> {
    const encoded = await this.#encoded(output)
    return encoded && !encoded.issues ? encoded.input : output
  }

  /** The bytes of a value, and what a read makes of them. */
  readBack(value: unknown): Promise<Stored | Rejected> {
    return inSomeForm(value, async (form) => {
      let bytes: Uint8Array
      let read: unknown
      try {
        bytes = this.#codec.encode(form)
        read = this.#codec.decode(new Uint8Array(bytes))
      } catch (cause) {
        return { reason: (cause as Error)?.message, cause, paths: [[]] }
      }
      // JSON reads some long integers as numbers.
      const paths = differences(form, read).filter((path) => typeof partAt(form, path) === 'bigint')
      if (paths.length > 0) return { reason: 'a bigint would be read as a number', paths }
      const run = await this.run(read)
      return run.reason === undefined ? { ...run, bytes } : run
    })
  }

  /** The output that a program means by a value. Throws a Refusal if that depends on `takes`, and it is undefined. */
  async outputOf(value: unknown, takes: Side | undefined): Promise<Run> {
    const asInput = await this.#asInput(value)
    if (takes === 'input') return asInput
    const given = (other: unknown) =>
      differences(value, other).filter((path) => partAt(value, path) !== undefined)
    const changed = asInput.reason === undefined ? given(asInput.output) : [[]]
    if (changed.length === 0) return asInput
    const asOutput = await this.#asOutput(value)
    if (!asOutput) return asInput
    if (asOutput.reason !== undefined) {
      if (takes !== 'output') return asInput
      // Zod may have stopped before a one-way transform.
      const canEncode = asInput.reason !== undefined || 'input' in Object(await this.#encoded(asInput.output))
      return canEncode ? asOutput : asInput
    }
    if (takes === 'output' || asInput.reason !== undefined) return asOutput
    const twofold = changed.find(
      (path) => !isSame(partAt(asInput.output, path), partAt(asOutput.output, path)),
    )
    if (!twofold) return asInput
    throw new Refusal(
      `${nameOf(twofold)} is valid as the schema's input and as its output, with different meanings. Open the bucket with { takes: 'output' } or { takes: 'input' }`,
    )
  }

  /** A Date or the like may stand for its stored form, if the schema makes it again. */
  async #asInput(value: unknown): Promise<Run> {
    const run = await inSomeForm(value, (form) => this.run(form))
    if (run.reason !== undefined || run.input === value) return run
    // The schema may have sorted them.
    const prints = new Set<string>()
    mapLeaves(run.output, (leaf) => prints.add(fingerprint(leaf)))
    const lost = differences(value, run.input).find(
      (path) => partAt(run.output, path) !== undefined && !prints.has(fingerprint(partAt(value, path))),
    )
    if (!lost) return run
    return {
      reason: `${lost.join('.')}: the schema would not read it back from JSON as it is`,
      paths: [lost],
    }
  }

  /** Undefined if the schema cannot encode. Zod adds defaults only forwards, so they come from a run of what it could encode. */
  async #asOutput(value: unknown): Promise<Run | undefined> {
    const encoded = await this.#encoded(value)
    if (!encoded) return undefined
    const isLacking = (path: Path) => partAt(value, path) === undefined
    // Backwards, z.coerce makes 'undefined' or NaN of a missing field, and not its default.
    const without = (paths: readonly Path[], input: unknown) =>
      paths.reduce(
        (all, path) =>
          isLacking(path) && partAt(all, path) !== undefined ? withPart(all, path, undefined) : all,
        input,
      )
    let partial = encoded.input
    if (encoded.issues) {
      const payload = { value: copyOf(value), issues: [] }
      const reached = await this.#schema._zod?.run?.(payload, { direction: 'backward', async: true })
      partial = without(rejected(encoded.issues).paths, reached?.value)
    }
    let run = await this.run(partial)
    const lacking = run.reason === undefined ? differences(value, run.output).filter(isLacking) : []
    const bare = without(lacking, partial)
    const again = bare === partial ? run : await this.run(bare)
    if (again.reason === undefined) run = again
    if (!encoded.issues) return run
    const { output } = Object(run)
    const whole = await this.#encoded(
      lacking.reduce((all, path) => withPart(all, path, partAt(output, path)), value),
    )
    if (!whole) return undefined
    const proof = whole.issues ? undefined : await this.run(whole.input)
    // Zod encodes no part of a union, so its first run cannot agree. In an array, that may also be a matter of order.
    const isUnion = !rejected(encoded.issues).paths.every(isLacking) && !lacking.flat().some(Number.isInteger)
    if (proof && (isUnion || isSame(Object(proof).output, output))) return proof
    const issues = whole.issues ?? encoded.issues
    const { paths } = rejected(issues)
    const ofGiven = issues.filter((_, at) => !isLacking(paths[at]!))
    return ofGiven.length > 0 ? rejected(ofGiven) : run.reason === undefined ? rejected(issues) : run
  }

  /** True if the schema accepts `input`, and another output or none comes of it with `part` at `path`. */
  async matters(input: unknown, path: Path, part: unknown): Promise<boolean> {
    const first = await this.run(input)
    if (first.reason !== undefined) return false
    const variant = withPart(input, path, part)
    let effects: Path[] | undefined
    for (let round = 0; round < CONFIRMATIONS && effects?.length !== 0; round++) {
      const other = await this.run(variant)
      if (other.reason !== undefined) return true
      const again = effects ? await this.run(input) : first
      const isAsFirst = (run: Run, at: Path) =>
        isSame(partAt(first.output, at), partAt(Object(run).output, at))
      effects ??= differences(first.output, other.output)
      effects = effects.filter((at) => isAsFirst(again, at) && !isAsFirst(other, at))
    }
    return effects!.length > 0
  }
}

/** A Date that is refused becomes ISO text, and milliseconds if that is refused too. A Set or a bigint has only one other form. */
async function inSomeForm<Good extends Accepted>(
  value: unknown,
  attempt: (form: unknown) => Promise<Good | Rejected>,
): Promise<Good | Rejected> {
  let [form, run] = [value, await attempt(value)]
  let clearest = run
  for (const convert of [jsonForm, (leaf: unknown) => (isDate(leaf) ? leaf.getTime() : jsonForm(leaf))]) {
    if (run.reason === undefined) break
    const [{ paths }, last] = [run, form]
    form = mapLeaves(value, (leaf, path) =>
      leaf !== jsonForm(leaf) && paths.some((above) => isWithin(path, above))
        ? convert(leaf)
        : partAt(last, path),
    )
    if (isSame(form, last)) break
    run = await attempt(form)
    // The run with the fewest issues names the real mistake, and not a Date that another form would mend.
    if (faultsOf(run) < faultsOf(clearest)) clearest = run
  }
  return clearest
}

function faultsOf(run: Run): number {
  return run.reason === undefined ? 0 : (run.issues?.length ?? Number.POSITIVE_INFINITY)
}
