/** The client half of the package `ws`. The build replaces this file by a copy that bundlers cannot break: see native/prepare/inline-ws.mjs. */
export { WebSocket } from 'ws'
