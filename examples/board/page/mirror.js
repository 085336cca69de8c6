/**
 * Keeps a Map equal to a bucket, and calls `show` with it after each change. The watch outlives any node.
 *
 * After a `restart` all keys come again. They are gathered in a new Map, and the page keeps the old one until `ready`.
 */
export async function mirror(bucket, show) {
  let values = new Map()
  let isReady = false
  for await (const event of bucket.watch({ prefix: '' })) {
    if (event.type === 'restart') [values, isReady] = [new Map(), false]
    else if (event.type === 'ready') isReady = true
    else if (event.found) values.set(event.key, event.value)
    else values.delete(event.key) // deleted, expired, or not readable
    if (isReady) show(values)
  }
}
