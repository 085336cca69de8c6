/**
 * Type checks that hold across realms. Jest, jsdom and iframes have their own `Uint8Array`, `Date` and so on, and fake timers replace `Date`:
 * there, `instanceof Uint8Array` is false even for a Buffer.
 */

function hasTag(value: unknown, tag: string): boolean {
  return typeof value === 'object' && Object.prototype.toString.call(value) === tag
}

export function isBytes(value: unknown): value is Uint8Array {
  // biome-ignore lint/plugin: this is the replacement
  return value instanceof Uint8Array || (ArrayBuffer.isView(value) && hasTag(value, '[object Uint8Array]'))
}

export function isDate(value: unknown): value is Date {
  return value instanceof Date || hasTag(value, '[object Date]')
}

export function isMap(value: unknown): value is Map<unknown, unknown> {
  return value instanceof Map || hasTag(value, '[object Map]')
}

export function isSet(value: unknown): value is Set<unknown> {
  return value instanceof Set || hasTag(value, '[object Set]')
}

export function isPromise<T>(value: T | Promise<T>): value is Promise<T> {
  return typeof (value as Partial<Promise<T>> | undefined)?.then === 'function'
}

/** True for object literals, and for objects without a prototype. */
export function isPlainObject(value: object): boolean {
  const prototype = Object.getPrototypeOf(value)
  // Objects of another realm (an iframe, vm) have an Object.prototype of their own, which inherits from nothing.
  return prototype === Object.prototype || prototype === null || Object.getPrototypeOf(prototype) === null
}

/** In place. An assignment to `__proto__` would set the prototype, and one to `constructor` throws if that is frozen. */
export function setField(object: Record<string, unknown>, name: string, value: unknown): void {
  if (!(name in Object.prototype)) object[name] = value
  else Object.defineProperty(object, name, { value, enumerable: true, writable: true, configurable: true })
}

export function isFields(value: unknown): value is Record<string, unknown> {
  return typeof value === 'object' && value !== null && isPlainObject(value)
}
