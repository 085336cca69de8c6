/** Argument checks. They run before a call takes any resource. */
import { isBytes } from '../../common/values/realms.js'
import { RotundaError } from '../errors.js'
import type { Fields } from '../transport/target.js'

export function badArgument(message: string): TypeError {
  return Object.assign(new TypeError(message), { code: 'BAD_PARAM' })
}

/** `value` is an option that may be absent. */
export function checkOption(name: string, value: unknown, isValid: boolean, wanted: string): void {
  if (!isValid && value !== undefined && value !== null) throw badArgument(`${name} must be ${wanted}`)
}

/** A lone surrogate has no UTF-8 form, so it would arrive as a different text. */
function isTextOrBytes(value: unknown): boolean {
  return typeof value === 'string' ? !/\p{Surrogate}/u.test(value) : isBytes(value)
}

function canBeSent(name: string, value: unknown): boolean {
  if (name === 'bucket' || name === 'key') return isTextOrBytes(value)
  if (name === 'allow') return Array.isArray(value) && value.every((entry) => canBeSent('meta', entry))
  // The keys of a transaction are checked when it first uses them.
  if (name === 'checks' || name === 'writes' || name === 'reads') return true
  if (name === 'meta') return Object.values(value ?? {}).every((text) => canBeSent('', text))
  if (typeof value === 'number' || typeof value === 'boolean')
    return !/^(prefix|start|end|context|value)$/.test(name)
  return value === undefined || isTextOrBytes(value)
}

/** Throws BAD_KEY or BAD_PARAM. Programs without types may give anything. */
export function checkFields(fields: Fields): void {
  for (const name in fields) {
    if (canBeSent(name, fields[name])) continue
    const message = `${name} has a value that cannot be sent to a node`
    if (name !== 'bucket' && name !== 'key') throw new RotundaError({ code: 'BAD_PARAM', message })
    throw new RotundaError({
      code: 'BAD_KEY',
      message: `${message}: it must be a well-formed string or a Uint8Array`,
    })
  }
}

/** The key as it is now. The caller may use its buffer again while the call waits. */
export function ownKey(key: string | Uint8Array): string | Uint8Array {
  return typeof key === 'object' && isBytes(key) ? Uint8Array.prototype.slice.call(key) : key
}

/** The time limit, the signal and these of a call's options, for a call that it makes in turn. */
export function only<Options extends object>(options: Options, ...names: string[]): Options {
  const given = ['timeoutMs', 'signal', ...names].filter((name) => name in options)
  return Object.fromEntries(given.map((name) => [name, options[name as never]])) as Options
}
