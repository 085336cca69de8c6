export { StorageGuard } from './guard.js'
export * from './types.js'
