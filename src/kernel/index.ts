/**
 * The TypeScript face of the native core: the only importer of native/. All functions are synchronous; byte arguments are
 * Uint8Arrays; expected outcomes are numbers (CODES), mistakes throw KernelError. Results go into the caller's buffer, whose size the
 * function of the same name with `Bound` gives. Inputs are never kept and never changed.
 */

export { CODES, KernelError, type KernelErrorCode, Reader } from './binding.js'
export * from './merkle.js'
export * from './object.js'
export * from './placement.js'
export * from './row.js'
export * from './system.js'
export * from './token.js'
