export { StorageGuard } from './guard.js'
export { hasEndedBy } from './live-keys.js'
export * from './types.js'
