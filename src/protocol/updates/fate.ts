/**
 * What the repeat of an exact update is told of its earlier attempts. Whether or not the key has its name, that may not last:
 * a failed update that some owner holds may yet pass over this one, or be this one. So the round first writes the key again
 * under its own ballot, which drops both.
 */
import type { Failure } from '../../common/errors.js'

/** A verdict that holds once the round's write has counted. Without a refusal, an attempt of the update has counted. */
export interface Rewrite {
  readonly refusal: Failure | undefined
}

export function isRewrite(verdict: Failure | Rewrite): verdict is Rewrite {
  return !('status' in verdict)
}

/** No attempt has counted, and none will. A bare STALE_READ speaks only of the attempt that it answers. */
export const NONE_COUNTED: Failure = {
  status: 'error',
  code: 'STALE_READ',
  message:
    'The key has changed since the read of this update, and none of its attempts has counted: read it again; nothing was written.',
  numbers: { counted: 0 },
}
