/** Finds out which object @fastify/session has made from a loaded session. Both stores serve that plugin. */
import type { Callback } from '../callbacks.js'

/**
 * Gives `loaded` to `done`. The plugin copies its fields into an object of its own, and never tells the store which one
 * that is. It serializes the object at once, though, to notice changes later. So a `toJSON` that is copied with the fields
 * gets to see it, and then removes itself.
 */
export function withCopySeen<Data extends object>(
  loaded: Data,
  done: Callback<Data>,
  seen: (copy: Data) => void,
): void {
  function toJSON(this: Data): Data {
    Reflect.deleteProperty(this, 'toJSON')
    seen(this)
    return this
  }
  try {
    done(null, Object.assign(loaded, { toJSON }))
  } finally {
    Reflect.deleteProperty(loaded, 'toJSON')
  }
}
