/** One draft of an update through a schema: of a function's result, of a change's operators, or of a migration. */
import { keepsValue } from '../../common/values/same-value.js'
import type { Operand } from '../documents/document-change.js'
import { applied, checkEffects } from './operators.js'
import { FOREIGN } from './patch.js'
import { type Accepted, Refusal, type SchemaRunner, type Stored } from './schema-runner.js'
import { checkHeeded, SchemaUpdate } from './schema-write.js'
import {
  copyOf,
  isFields,
  isSame,
  jsonTree,
  keepsGiven,
  mapFields,
  nameOf,
  partAt,
  partOf,
  withPart,
} from './trees.js'

export interface Migration {
  readonly overwrites: boolean
  /** Set by the last draft. */
  differs: boolean
}

export interface EditOptions {
  /** Of a change. They take the place of the function's result. */
  readonly operands?: readonly Operand[] | undefined
  readonly migration?: Migration | undefined
  /** The function adds to the whole value. */
  readonly increments?: boolean | undefined
  /** The write may merge with concurrent ones, in which a rewritten array could bring a removed element back. */
  readonly merges?: boolean
}

export interface SchemaDraft extends Stored {
  /** As in a `Draft`. */
  readonly defaults: unknown
  /** Of a change: the value in which its increments began. */
  readonly start?: unknown
}

/** Stands for the output of a stored value that the schema refuses, which a change may repair. */
export const INVALID = Symbol()

/** Undefined if a migration has nothing to write. Throws a Refusal. */
export async function draftOf(
  runner: SchemaRunner,
  versions: readonly Accepted[],
  returned: unknown,
  { operands, migration, increments, merges }: EditOptions,
): Promise<SchemaDraft | undefined> {
  const { input: old, output: shown } = versions[0] ?? {}
  if (shown === INVALID) return { ...(await repaired(runner, old, operands!)), defaults: undefined }
  const named = operands?.filter(isWrite).map(({ path }) => path)
  const update = new SchemaUpdate(runner, versions, { named, fills: merges ? 'objects' : undefined })
  if (migration) {
    const { stored, differs } = await update.migrated(returned, migration.overwrites)
    migration.differs = differs
    const isDue = stored && (versions[1] || !isSame(stored.input, old))
    return isDue ? { ...stored, defaults: newParts(old, stored.input) } : undefined
  }
  for (const { operator, path } of operands ?? (increments ? [{ operator: 'increment', path: [] }] : [])) {
    const [stored, read] = [partAt(old, path) ?? undefined, partAt(shown, path)]
    const isOther = operator === 'increment' && typeof read === 'number' && !keepsValue(stored, read)
    if (isOther && !(await runner.matters(old, path, FOREIGN)))
      throw new Refusal(
        `${nameOf(path)} holds another value than reads show, so it cannot be incremented. Set it first`,
      )
  }
  const change = operands && (await applied(operands, shown, (value) => update.outputOf(value)))
  const value = change ? change.value : copyOf(returned)
  const stored = await update.stored(value)
  if (operands) checkEffects(operands, { input: old, output: shown }, value, stored)
  const defaults = defaultsIn(stored.input, old, shown, value, stored.output)
  return {
    ...stored,
    defaults: named?.reduce((all, path) => withoutPart(all, path), defaults) ?? defaults,
    start: change?.start,
  }
}

function withoutPart(value: unknown, path: Operand['path']): unknown {
  return partAt(value, path) === undefined ? value : withPart(value, path, undefined)
}

/** True if it gives its field a value. */
function isWrite({ operator, argument }: Operand): boolean {
  return operator === 'replace' || (operator === 'set' && !isFields(argument) && argument !== null)
}

/** The operators act on what is stored, and must make it valid. The fields that they give a value get the output. */
async function repaired(
  runner: SchemaRunner,
  stored: unknown,
  operands: readonly Operand[],
): Promise<Stored> {
  const read = (value: unknown) => runner.outputOf(value, 'input')
  const { value } = await applied(operands, stored, read)
  const run = await read(value)
  if (run.reason !== undefined)
    throw new Refusal(
      `the stored value is invalid, and stays so after this change: ${run.reason}`,
      run.issues,
      run.cause,
      true,
    )
  await checkHeeded(runner, run, value, [stored])
  const after = await runner.inputFor(run.output)
  let { input } = run
  for (const operand of operands) {
    const { operator, path, argument } = operand
    const shown = jsonTree(partAt(run.output, path))
    const isShown = (member: unknown) => [shown].flat().some((one) => keepsGiven(member, one))
    // The operand is an output, and has been read as an input.
    const isEncoded = !isFields(argument) && !keepsValue(jsonTree(partAt(after, path)), shown)
    if (isEncoded || (operator === 'add' && Array.isArray(argument) && !argument.every(isShown)))
      throw new Refusal(
        `the schema converts ${nameOf(path)}. First repair the stored value through a bucket without the schema`,
      )
    if (isWrite(operand)) input = withPart(input, path, partAt(after, path))
  }
  const written = await new SchemaUpdate(runner, [{ input, output: run.output }], {}).stored(run.output)
  checkEffects(operands, { input: undefined, output: stored }, value, written)
  return written
}

function unlessEmpty(fields: object): object | undefined {
  return Object.keys(fields).length > 0 ? fields : undefined
}

/** The fields that an update stores for the first time without having edited them, and the defaults of arrays that it has edited. */
function defaultsIn(
  stored: unknown,
  old: unknown,
  shown: unknown,
  returned: unknown,
  output: unknown,
): unknown {
  if (stored === undefined || output === undefined || stored === old) return undefined
  if (old === undefined) {
    if (returned === undefined || isSame(shown, output)) return stored
    if (Array.isArray(shown) && (shown.length === 0 || isSame(stored, output))) return jsonTree(shown)
  }
  const inner = (name: string) =>
    defaultsIn(
      partOf(stored, name),
      partOf(old, name),
      partOf(shown, name),
      partOf(returned, name),
      partOf(output, name),
    )
  return unlessEmpty(mapFields([stored], inner))
}

function newParts(old: unknown, stored: unknown): unknown {
  if (!isFields(old) || !isFields(stored)) return isSame(old, stored) ? undefined : stored
  return unlessEmpty(mapFields([stored], (name) => newParts(partOf(old, name), stored[name])))
}
