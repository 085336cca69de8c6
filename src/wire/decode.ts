export { decodeBatch } from './messages.js'
