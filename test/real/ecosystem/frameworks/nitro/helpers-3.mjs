/** What the routes need of Nitro 3. */
export { defineHandler } from 'nitro'
export { defineCachedHandler } from 'nitro/cache'
export { useKV } from 'nitro/kv'

export const bodyOf = (event) => event.req.bytes()
