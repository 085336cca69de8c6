export { encodeMessage } from './messages.js'
