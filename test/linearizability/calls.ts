/** The calls of a history of atomic keys, as porcupine/model.go reads them. */

/** A value with its version. Every write has a value of its own, except increments. */
export interface Shown {
  readonly value: number
  readonly version: number
}

export const MISSING: Shown = { value: 0, version: 0 }

export interface Request {
  readonly key: string
  readonly kind: 'get' | 'create' | 'replace' | 'delete' | 'increment'
  /** The condition of a create, replace or delete. */
  readonly expects: Shown
  /** What is written or added; 0 for a get or delete. */
  readonly value: number
}

export interface Answer {
  /** `unknown`: the write may have taken effect, or may still. */
  readonly outcome: 'ok' | 'refused' | 'unknown'
  /** What was read or written, or what a refusal showed. */
  readonly shown: Shown
}

/** Requests that certainly did nothing are no part of a history. */
export interface Call extends Request, Answer {
  readonly client: number
  readonly node: string
  readonly calledUs: number
  readonly returnedUs: number
}

export function nowUs(): number {
  return Math.round(performance.now() * 1_000)
}

/** The faults that a check must find: each is a few calls of a real history, with one more that no correct store gives. */
export function plantedFaults(calls: readonly Call[]): Call[] {
  const create = calls.find(({ kind, outcome }) => kind === 'create' && outcome === 'ok')
  const replace = calls.find(({ kind, outcome }) => kind === 'replace' && outcome === 'ok')
  const increment = calls.find(({ kind, outcome }) => kind === 'increment' && outcome === 'ok')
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
  ]
}
