/** The calls of a history of atomic keys, as porcupine/model.go reads them. */

/** A value with its version. Every write has a value of its own, except increments. */
export interface Shown {
  readonly value: number
  readonly version: number
}

export const MISSING: Shown = { value: 0, version: 0 }

type LockKind = 'acquire' | 'renew' | 'release'

export interface Request {
  readonly key: string
  /** `set`, `remove` and `take` have no condition. Of a lock, `get` shows the holder's lease and fencing token. */
  readonly kind: 'get' | 'create' | 'replace' | 'delete' | 'increment' | 'set' | 'remove' | 'take' | LockKind
  /** The condition of a create, replace or delete. */
  readonly expects: Shown
  /** What is written or added, or the lease; otherwise 0. */
  readonly value: number
}

export interface Answer {
  /** `unknown`: the write may have taken effect, or may still. */
  readonly outcome: 'ok' | 'refused' | 'unknown'
  /** What was read, written or taken, or what a refusal showed. */
  readonly shown: Shown
}

/** Requests that certainly did nothing are no part of a history. */
export interface Call extends Request, Answer {
  readonly client: number
  readonly node: string
  readonly calledUs: number
  readonly returnedUs: number
}

export const PLANTED_FAULTS = 6

export function nowUs(): number {
  return Math.round(performance.now() * 1_000)
}

/** The faults that a check must find: each is a few calls of a real history, with one more that no correct store gives. */
export function plantedFaults(calls: readonly Call[]): Call[] {
  const [create, replace, increment, take, acquire] = [
    'create',
    'replace',
    'increment',
    'take',
    'acquire',
  ].map((wanted) => calls.find(({ kind, outcome }) => kind === wanted && outcome === 'ok'))
  if (create === undefined || replace === undefined || increment === undefined) return []
  const planted = (name: string, wrong: Call) =>
    [...calls.filter(({ key }) => key === wrong.key), wrong].map((call) => ({ ...call, key: name }))
  const after = ({ returnedUs }: Call) => ({ calledUs: returnedUs + 1, returnedUs: returnedUs + 2 })
  const rival = { value: -1, version: replace.shown.version + 1 }
  const early = { value: -1, version: 1 }
  return [
    ...planted('stale-read', { ...replace, ...after(replace), kind: 'get', shown: replace.expects }),
    ...planted('two-winners', { ...replace, value: rival.value, shown: rival }),
    ...planted('version-goes-back', {
      ...{ ...create, ...after(create), kind: 'replace' },
      ...{ expects: create.shown, value: early.value, shown: early },
    }),
    ...planted('counted-twice', increment),
    ...(take ? planted('taken-twice', take) : []),
    // It never releases the lock, so it holds it together with the real holder.
    ...(acquire
      ? planted('two-holders', {
          ...acquire,
          value: -1,
          shown: { value: -1, version: acquire.shown.version - 1 },
        })
      : []),
  ]
}
