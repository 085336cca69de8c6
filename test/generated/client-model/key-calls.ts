/** The methods that take one key: random arguments, and what the model makes of each. */
import type { Any, Dice } from './dice.js'
import { changed, type Entry, isObject, print, Refused, same } from './model.js'

export const DAY_MS = 86_400_000

export interface Setting {
  readonly dice: Dice
  readonly kind: string
  readonly codec: string
  readonly skip: symbol
  readonly hasNoOptions?: boolean
}

export interface KeyCall {
  readonly method: string
  /** The arguments between the key and the options. */
  readonly given?: unknown[]
  readonly options: Any
  /** Changes the model, and returns the check of the call's result. Throws Refused. */
  apply(entry: Entry): ((result: Any) => void) | undefined
}

export const daysOf = ({ ttlMs }: Any): number | undefined => ttlMs && ttlMs / DAY_MS

export function valueFor({ dice, kind, codec }: Setting): Any {
  return kind === 'documents' ? dice.object() : dice.value(codec)
}

export function optionsFor({ dice, kind, hasNoOptions }: Setting, ...names: string[]): Any {
  if (hasNoOptions) return {}
  const quorums = kind === 'atomic' ? [undefined] : [1, 'one', 'quorum', 'all', 'local']
  const choices: Any = {
    r: quorums,
    w: quorums,
    ttlMs: [DAY_MS, 40 * DAY_MS, Number.POSITIVE_INFINITY, undefined],
    operation: [kind === 'atomic' ? undefined : `op${dice.below(2 ** 30)}`],
    rerun: kind === 'atomic' ? [undefined] : [true, false],
    create: [true, false],
    timeoutMs: [90_000, 900_000],
  }
  return dice.options(12, Object.fromEntries([...names, 'timeoutMs'].map((name) => [name, choices[name]])))
}

export function readCheck({ found, value, days, isUnordered }: Entry): (read: Any) => void {
  return (read) => {
    const left = read.expiresAt
      ? Math.round((read.expiresAt - Date.now()) / DAY_MS)
      : Number.POSITIVE_INFINITY
    same(
      'the read',
      { found: read.found, value: read.value, days: read.found ? left : undefined },
      { found, value, days },
      isUnordered,
    )
  }
}

function written(entry: Entry, value: unknown, days?: number, mayShare = false): (result: Any) => void {
  entry.write(value, days)
  return ({ version }) => {
    if (version === undefined) return
    entry.awaitsSharedWrite = mayShare && version === entry.version
    same('the version grows', version > entry.version || entry.awaitsSharedWrite, true)
    entry.version = version
  }
}

/** A pure function for `update`. It does not depend on the order of an array. */
function editFor(setting: Setting): (old: Any) => Any {
  const { dice } = setting
  const [whole, fields, member] = [valueFor(setting), dice.object(1), dice.member()]
  const listOf = (old: Any): unknown[] => (Array.isArray(old.list) ? old.list : [])
  const edit = dice.pick<(old: Any) => Any>([
    () => whole,
    (old) => old,
    (old) => ({ ...old, ...fields }),
    ({ inner, x, ...rest }) => rest,
    (old) => ({ ...old, count: (Number.isFinite(old.count) ? old.count : 0) + 1 }),
    (old) => ({ ...old, list: [...listOf(old), member] }),
    (old) => ({ ...old, list: listOf(old).filter((one) => print(one) !== print(member)) }),
    (old) => ({ ...old, list: listOf(old).toReversed() }),
  ])
  return (old) => (isObject(old) ? edit(old) : whole)
}

function conditional(method: string) {
  return (setting: Setting, { version: last }: Entry): KeyCall => {
    const given = method === 'delete' ? [] : [valueFor(setting)]
    const version = Math.max(1, last - setting.dice.below(2))
    const options = {
      ...(method !== 'delete' && optionsFor(setting, 'ttlMs')),
      ...(method !== 'create' && { version }),
    }
    const apply = (entry: Entry) => {
      const holds = method === 'create' ? !entry.found : entry.found && entry.version === version
      const check = holds ? written(entry, given[0], daysOf(options)) : readCheck(entry)
      return (result: Any) => {
        same('written', result.written, holds)
        check({ ...result, found: result.version !== undefined })
      }
    }
    return { method, given, options, apply }
  }
}

export const KEY_CALLS: Record<string, (setting: Setting, entry: Entry) => KeyCall> = {
  get: (setting) => ({ method: 'get', options: optionsFor(setting, 'r'), apply: readCheck }),
  versions: (setting) => ({
    method: 'versions',
    options: optionsFor(setting, 'r'),
    apply:
      (entry) =>
      ({ versions, context }) => {
        const valuesOf = (all: Any[]) => new Set(all.map(({ value }) => print(value, entry.isUnordered)))
        same('versions', valuesOf(versions), valuesOf(entry.siblings), true)
        entry.read = { context, seen: entry.siblings }
      },
  }),
  set(setting) {
    const [value, options] = [valueFor(setting), optionsFor(setting, 'w', 'ttlMs', 'operation')]
    const apply = (entry: Entry) =>
      written(Object.assign(entry, { isUnordered: false }), value, daysOf(options))
    return { method: 'set', given: [value], options, apply }
  },
  put(setting, { read }) {
    const [value, options] = [
      valueFor(setting),
      { ...optionsFor(setting, 'w', 'ttlMs', 'operation'), context: read.context },
    ]
    return {
      method: 'put',
      given: [value],
      options,
      apply: (entry) => void entry.write(value, daysOf(options), read.seen),
    }
  },
  delete: (setting) => ({
    method: 'delete',
    options: optionsFor(setting, 'w', 'operation'),
    apply(entry) {
      const { found } = entry
      entry.write(undefined)
      return (result) => same('written', result.written, setting.kind === 'atomic' ? found : undefined)
    },
  }),
  deleteRead: (_, { read }) => ({
    method: 'delete',
    options: { context: read.context ?? undefined },
    apply: (entry) => void entry.write(undefined, undefined, read.context ? read.seen : undefined),
  }),
  update(setting) {
    const [edit, options] = [editFor(setting), optionsFor(setting, 'r', 'w', 'ttlMs', 'rerun')]
    const does = setting.dice.pick(['edit', 'edit', 'edit', 'edit', 'await', 'skip', 'throw'])
    const run = (old: unknown) => {
      if (does === 'throw') throw new Refused('OF_THE_PROGRAM')
      return does === 'skip' ? setting.skip : does === 'await' ? Promise.resolve(edit(old)) : edit(old)
    }
    const apply = (entry: Entry) => {
      if (does === 'throw') throw new Refused('OF_THE_PROGRAM')
      const check =
        does === 'skip' ? undefined : written(entry, edit(entry.value), daysOf(options) ?? entry.days, true)
      return (result: Any) => {
        same('skipped', !!result.skipped, does === 'skip')
        same('the result', result.value, entry.value, entry.isUnordered)
        check?.(result)
      }
    }
    return { method: 'update', given: [run], options, apply }
  },
  touch(setting) {
    const days = setting.dice.pick([2, 50])
    const apply = (entry: Entry) => {
      for (const sibling of entry.siblings) sibling.days = Math.max(sibling.days, days)
      return (result: unknown) => same('touched', result, entry.found)
    }
    return { method: 'touch', options: { ...optionsFor(setting, 'w'), ttlMs: days * DAY_MS }, apply }
  },
  change(setting) {
    const [change, options] = [
      setting.dice.change(),
      optionsFor(setting, 'w', 'ttlMs', 'operation', 'create'),
    ]
    const apply = (entry: Entry) => {
      if (options.create === false && !entry.found) throw new Refused('NOT_FOUND')
      entry.isUnordered ||= 'add' in change
      return written(entry, changed(entry.value, change), daysOf(options) ?? entry.days)
    }
    return { method: 'change', given: [change], options, apply }
  },
  changeAndReturn(setting, before) {
    const call = KEY_CALLS.change!(setting, before)
    const apply = (entry: Entry) => {
      call.apply(entry)
      return ({ value }: Any) => same('the result', value, entry.value ?? {}, entry.isUnordered)
    }
    return { ...call, options: { ...call.options, return: true }, apply }
  },
  take: (setting) => ({
    method: 'take',
    options: optionsFor(setting),
    apply(entry) {
      const check = readCheck(entry)
      entry.write(undefined)
      return check
    },
  }),
  increment(setting) {
    const [by, options] = [setting.dice.pick([undefined, 0, -4, 2 ** 35]), optionsFor(setting, 'ttlMs')]
    const apply = (entry: Entry) => {
      if (entry.found && !Number.isSafeInteger(entry.value)) throw new Refused('WRONG_TYPE')
      const check = written(entry, (entry.value ?? 0) + (by ?? 1), entry.days ?? daysOf(options))
      return (result: Any) => {
        same('the sum', result.value, entry.value)
        check(result)
      }
    }
    return { method: 'increment', given: [by], options, apply }
  },
  create: conditional('create'),
  replace: conditional('replace'),
  deleteVersion: conditional('delete'),
}

/** The calls of each kind of bucket that the manual keeps in order, and the others. */
export function callsOf({ kind, codec }: Setting): { ordered: string[]; others: string[] } {
  const writes = ['set', 'update', 'update', 'delete']
  if (kind === 'atomic')
    return {
      ordered: [...writes, 'take'],
      others: ['get', 'create', 'replace', 'deleteVersion', ...(codec === 'json' ? ['increment'] : [])],
    }
  const ordered = [...writes, 'get', 'versions', 'touch']
  return kind === 'bucket'
    ? { ordered, others: ['put', 'put', 'deleteRead'] }
    : { ordered: [...ordered, 'change', 'change', 'change'], others: ['changeAndReturn'] }
}
