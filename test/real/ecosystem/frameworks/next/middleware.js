/** Makes Next.js bundle the cache handler for its edge runtime. */
export function middleware() {}
