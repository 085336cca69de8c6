/** Reads the key for the put of an update, and turns that into an ordinary put (protocol/documents/conditional-put.ts). */

import { coversContext } from '../../../kernel/index.js'
import { isChosen } from '../../../protocol/coordinator/chosen-names.js'
import { markedIf } from '../../../protocol/coordinator/quorum.js'
import { conditionalContent } from '../../../protocol/documents/conditional-put.js'
import type { Failure, Found, GetRequest, WriteRequest, Written } from '../../1-base/api/requests.js'

interface Keys {
  get(request: GetRequest, done: (outcome: Found | Failure) => void): void
  write(request: WriteRequest, done: (outcome: Written | Failure) => void): void
}

/** The request has `update` and a context. Fails with DOCUMENT_CHANGED if the read shows a delete. */
export function putUpdate(
  keys: Keys,
  { update, ...put }: WriteRequest,
  done: (outcome: Written | Failure) => void,
): void {
  const { bucket, key, w, sloppy, deadlineMs } = put
  const context = put.context!
  // Each attempt may store other bytes.
  const operationDigest =
    put.operationDigest ?? (put.operation && isChosen(put.operation) ? put.value : undefined)
  // If the read of a majority has failed, a refusal would be a guess: the nodes that answered may only be behind.
  const write = (found: Found, unread?: Failure): void => {
    const content = conditionalContent({ ...put, ...update!, context }, found.object, found.sloppy === true)
    if ('status' in content) return done(unread ?? content)
    const { value, attributes } = content
    keys.write({ ...put, value, attributes, operationDigest }, (outcome) =>
      done(outcome.status === 'ok' ? markedIf(found.sloppy, outcome) : outcome),
    )
  }
  // The read must not need more nodes than the write. It tries a majority only if fewer lack what the client has read.
  const r = w === 'one' || w === 1 || w === 'local' ? w : undefined
  keys.get({ bucket, key, r, sloppy, deadlineMs }, (found) => {
    if (found.status === 'error') return done({ ...found, begun: false })
    if (found.object !== undefined && coversContext(found.object, context) === 1) return write(found)
    keys.get({ bucket, key, r: 'quorum', sloppy, deadlineMs }, (more) =>
      more.status === 'ok' ? write(more) : write(found, { ...more, begun: false }),
    )
  })
}
