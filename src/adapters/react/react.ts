/** `rotunda/react`: a live list in a component: `const { entries } = useMirror(db.documents('chat'), { limit: 20 })`. */
import { useCallback, useMemo, useSyncExternalStore } from 'react'
import { canonicalText } from '../../client/merges.js'
import { type MirrorSource, SOURCE } from '../../client/mirror-source.js'
import { badArgument } from '../../client/options/arguments.js'
import type { Mirror } from '../../client/watch/mirror.js'
import { isPlainObject } from '../../common/values/realms.js'
import { EMPTY, type MirrorState, SharedMirror } from './shared-mirror.js'

export type { MirrorState }

/** A bucket of any kind, or an index. */
export interface Mirrorable<Value, Options> {
  mirror(options?: Options): Promise<Mirror<Value>>
}

/** The hook sets these two itself. */
type OwnOptions = { readonly wait?: undefined; readonly signal?: undefined }

/**
 * Arguments that differ in each render make a loop: a mirror's first state causes a render, which asks for another
 * mirror. It is ended after this many mirrors in a row whose state no render has seen.
 */
const MAX_ROUNDS = 5

const ENDLESS: MirrorState<never> = Object.freeze({
  ...EMPTY,
  error: badArgument(
    'the arguments of useMirror differ in each render: make a schema, merge or codec outside of the component, and keep a value such as new Date() in useState',
  ),
})

/** The open mirrors, by the text of their arguments. Only effects add to it, so a server's stays empty. */
const mirrors = new Map<string | undefined, SharedMirror>()

const numbers = new WeakMap<object, number>()
let lastNumber = 0

/** A text that is equal only for the same object. */
function nameOf(value: unknown): string {
  if (Object(value) !== value) return String(value)
  if (!numbers.has(value as object)) numbers.set(value as object, ++lastNumber)
  return `#${numbers.get(value as object)}`
}

/**
 * Keeps a mirror open for as long as the component is mounted, and renders the component again when that changes. It takes
 * the options of `source.mirror`. Equal arguments share one mirror, so they may be made in each render.
 *
 * Without a `source`, and on a server, it gives an empty state and opens nothing. Errors of the options go to `error`.
 * It throws a TypeError if `source` is no bucket or index.
 */
export function useMirror<Value, Options extends object>(
  source: Mirrorable<Value, Options> | null | undefined | false,
  options?: NoInfer<Options> & OwnOptions,
): MirrorState<Value> {
  const facts = source ? factsOf(source) : undefined
  // For a selector such as `prefix`, undefined is a mistake, which must not get the mirror of all keys.
  const given = isValid(options) && { limit: undefined, reverse: undefined, cursor: undefined, ...options }
  const id = facts && idOf(facts, given)
  const loop = useMemo(() => ({ rounds: 0, hasNews: false }), [])
  // The arguments of any render with this id will do.
  const subscribe = useCallback(
    (changed: () => void) => {
      if (loop.hasNews && ++loop.rounds === MAX_ROUNDS) changed()
      loop.hasNews = false
      if (!source || loop.rounds >= MAX_ROUNDS) return () => {}
      const open = async (signal: AbortSignal) => {
        if (!given) throw badArgument('useMirror takes the options of mirror, without wait and signal')
        return await source.mirror({ ...(given as Options), wait: false, signal })
      }
      if (!mirrors.has(id)) mirrors.set(id, new SharedMirror(facts!.caller, open, () => mirrors.delete(id)))
      return mirrors.get(id)!.subscribe(() => {
        loop.hasNews = true
        changed()
      })
    },
    [id, loop],
  )
  // One for each id. React drops a render whose state is the same, and would stay with the old mirror.
  const empty = useMemo(() => Object.freeze({ ...EMPTY }), [id])
  const current = () => (loop.rounds >= MAX_ROUNDS ? ENDLESS : (mirrors.get(id)?.state ?? empty))
  const state = useSyncExternalStore(subscribe, current, () => empty)
  if (state !== empty && state !== ENDLESS) Object.assign(loop, { rounds: 0, hasNews: false })
  return state as MirrorState<Value>
}

function factsOf(source: object): MirrorSource {
  const facts = (source as { [SOURCE]?(): MirrorSource })[SOURCE]?.()
  if (facts === undefined)
    throw badArgument('useMirror takes a bucket or an index, such as db.documents(name)')
  return facts
}

function isValid(options: OwnOptions = {}): boolean {
  return !!options && isPlainObject(options) && options.wait === undefined && options.signal === undefined
}

/** Names and options are compared by value, and functions by identity. */
function idOf({ caller, fields, coder, merging = [] }: MirrorSource, options: unknown): string {
  return canonicalText([fields, options, [caller, coder.codec, coder.schema, ...merging].map(nameOf)])
}
