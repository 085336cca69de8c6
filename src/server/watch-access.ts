/** Ends watches whose callers may no longer read their keys, also watches that show nothing, and waits for locks likewise. */
import { RotundaError } from '../common/errors.js'
import { clearInterval, setInterval } from '../common/real-timers.js'
import type { Access, Caller } from './access.js'
import type { KeyKind, Keys } from './narrow-token.js'
import type { WatchSlices } from './watch-slices.js'

/** The right by which some watches run. It is checked once for all of them. */
export interface Permit {
  readonly caller: Caller
  readonly bucket: Buffer
  readonly kind: KeyKind
  readonly scope: 'read' | 'write'
  /** No tokens existed when they began. Otherwise they end with their token, even if that was the last one. */
  readonly beganOpen: boolean
  readonly holders: Set<PermitHolder>
  /** The caller's narrow token at the last check. Another one may allow only some of the watches. */
  narrow: Caller['narrow']
}

export interface PermitHolder {
  readonly keys: Keys
  refused(error: RotundaError): void
}

const CHECK_EVERY_MS = 500

export class WatchAccess {
  readonly #access: Access
  readonly #slices: WatchSlices
  /** By caller and `nameOf`. */
  readonly #permits = new Map<Caller, Map<string, Permit>>()
  /** Runs only while there are permits. */
  #timer: ReturnType<typeof setInterval> | undefined

  constructor(access: Access, slices: WatchSlices) {
    this.#access = access
    this.#slices = slices
  }

  /** The caller must be authorized, and `bucket` must not change. */
  add(
    holder: PermitHolder,
    caller: Caller,
    bucket: Buffer,
    kind: KeyKind,
    scope: Permit['scope'] = 'read',
  ): Permit {
    const fresh = {
      caller,
      bucket,
      kind,
      scope,
      beganOpen: this.#access.isOpenTo(caller.certificate),
      holders: new Set([holder]),
      narrow: caller.narrow,
    }
    if (caller.isOwner) return fresh
    const permits = this.#permits.getOrInsertComputed(caller, () => new Map())
    const permit = permits.getOrInsert(nameOf(fresh), fresh)
    permit.holders.add(holder)
    this.#timer ??= setInterval(() => this.#checkAll(), CHECK_EVERY_MS).unref()
    return permit
  }

  delete(holder: PermitHolder, permit: Permit): void {
    if (!permit.holders.delete(holder) || permit.holders.size > 0) return
    const permits = this.#permits.get(permit.caller)
    permits?.delete(nameOf(permit))
    if (permits?.size === 0) this.#permits.delete(permit.caller)
  }

  /** Why the permit holds no longer for these keys; undefined if it does. */
  refusalOf({ caller, bucket, kind, scope, beganOpen }: Permit, keys: Keys): RotundaError | undefined {
    if (beganOpen && this.#access.isOpenTo(caller.certificate)) return undefined
    try {
      this.#access.authorize(caller, scope, bucket, keys, kind)
      return undefined
    } catch (error) {
      if (error instanceof RotundaError) return error
      throw error
    }
  }

  /** Watches that wait for their slice show nothing meanwhile: each checks its permit before every answer. */
  #checkAll(): void {
    for (const permits of this.#permits.values())
      for (const permit of permits.values()) {
        const [first] = permit.holders
        if (!permit.caller.isOwner) this.#access.noteOpenCall(permit.scope, permit.caller.certificate)
        if (permit.narrow === permit.caller.narrow && this.refusalOf(permit, first!.keys) === undefined)
          continue
        permit.narrow = permit.caller.narrow
        this.#slices.drain([...permit.holders], (holder) => {
          const refusal = permit.holders.has(holder) ? this.refusalOf(permit, holder.keys) : undefined
          if (refusal !== undefined) holder.refused(refusal)
        })
      }
    if (this.#permits.size > 0) return
    clearInterval(this.#timer)
    this.#timer = undefined
  }
}

function nameOf({ bucket, kind, scope, beganOpen }: Permit): string {
  return `${beganOpen} ${scope} ${kind} ${bucket.toString('latin1')}`
}
