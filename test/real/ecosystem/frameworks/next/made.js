import { unstable_cache } from 'next/cache'

/** A text that tells which process has made it, and is never the same twice. */
export const made = () => `made:${process.env.REPLICA ?? 'build'}:${Math.random()};`

export const cachedData = (tag) => unstable_cache(async () => made(), [tag], { tags: [tag] })()
