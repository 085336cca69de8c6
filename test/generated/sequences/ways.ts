/** Sends a request of rotunda.v1 as it is, without a client's retries, over either transport. */
import type { Platform } from '../../../src/client/platform.js'
import { replyOf, requestOf, urlOf } from '../../../src/client/transport/http-codec.js'
import { packed, type Said, unpacked } from '../../support/model/socket-client.js'
import type { SimHost } from '../sim/host.js'

export type Ask = (request: Said) => Promise<Said>

export function overHttp(platform: Platform, { name }: SimHost): Ask {
  return async (request) => {
    const fields = { ...request, return: request.return && 'body' } as Parameters<typeof urlOf>[1]
    const init = { ...requestOf(fields, undefined), signal: new AbortController().signal }
    const response = await platform.fetch(urlOf(`http://${name}`, fields), init)
    // The client never asks this, and cannot read the answer.
    if (request.op === 'lock.holder' && response.ok) return response.text().then(() => ({ status: 'ok' }))
    return replyOf(response, fields, () => {})
  }
}

/** The first event of a watch counts as its answer. `heard` gets all messages. */
export function overWebSocket(platform: Platform, { name }: SimHost, heard?: (message: Said) => void): Ask {
  const socket = platform.openSocket(`ws://${name}`, 'rotunda.v1')
  const waiting = new Map<number, (answer: Said) => void>()
  socket.received = (frame) => {
    for (const answer of unpacked(frame)) {
      heard?.(answer)
      waiting.get(answer.id)?.(answer)
    }
  }
  return (request) =>
    new Promise((resolve) => {
      const id = waiting.size
      waiting.set(id, resolve)
      socket.send([packed({ id, ...request })])
    })
}
