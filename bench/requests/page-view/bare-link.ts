/** Calls as JSON over a WebSocket, with nothing but a number that pairs them with their answers. */
import { once } from 'node:events'
import { type ClientOptions, WebSocket } from 'ws'

export interface BareCall {
  /** The application sends the first three, and the nodes send each other the last two. */
  readonly kind: 'get' | 'put' | 'increment' | 'confirm' | 'copy'
  readonly key: string
  readonly value?: unknown
}

export type BareLink = (call: BareCall) => Promise<unknown>

export async function linkTo(port: number, options?: ClientOptions): Promise<BareLink> {
  const socket = new WebSocket(`ws://127.0.0.1:${port}`, options)
  const pending = new Map<number, (value: unknown) => void>()
  let lastId = 0
  socket.on('message', (data) => {
    const { id, value } = JSON.parse(String(data))
    pending.get(id)!(value)
    pending.delete(id)
  })
  await once(socket, 'open')
  return (call) =>
    new Promise((resolve) => {
      pending.set(++lastId, resolve)
      socket.send(JSON.stringify({ id: lastId, call }))
    })
}

export function serveLink(socket: WebSocket, perform: BareLink): void {
  socket.on('message', async (data) => {
    const { id, call } = JSON.parse(String(data))
    socket.send(JSON.stringify({ id, value: await perform(call) }))
  })
}
