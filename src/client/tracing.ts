/** Traces the program's calls, each in its caller's context. A call is traced once, whichever requests it makes or shares. */
import { isBytes } from '../common/values/realms.js'
import type { Platform, TracedCall } from './platform.js'

/** Runs `work` as one traced call. */
export function traced<Result>(
  { tracer }: Platform,
  call: TracedCall,
  work: () => Promise<Result>,
): Promise<Result> {
  return tracer?.isOn ? tracer.trace(call, work) : work()
}

/** What tracing needs of an object whose methods are calls. */
export interface TraceScope {
  readonly platform: Platform
  readonly bucket?: string | Uint8Array
}

/** Wraps these methods of a class, which all return a promise. A first argument that is text or bytes is the key. */
export function traceMethods<Owner>(
  { prototype }: { readonly prototype: Owner },
  names: readonly (keyof Owner & string)[],
  scopeOf: (owner: Owner) => TraceScope,
  prefix = '',
): void {
  for (const name of names) {
    const method = prototype[name] as (...given: unknown[]) => Promise<unknown>
    prototype[name] = function (this: Owner, ...given: unknown[]) {
      const { platform, bucket } = scopeOf(this)
      const [first] = given
      const key = typeof first === 'string' || isBytes(first) ? first : undefined
      return traced(platform, { op: prefix + name, bucket, key }, () => method.apply(this, given))
    } as never
  }
}
