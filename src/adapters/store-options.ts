/** The options that each store takes. As in the client, any other is refused. */
import { checkOptions, rowsOf, TAKES } from '../client/options/option-check.js'

const OF_DRIVER = 'bucket base ttl onError'

export const STORE_OPTION_TABLE = {
  'a session store': 'bucket ttlMs touchAfterMs merge userOf groupUsers',
  destroyAllOf: 'except',
  'a store for rate limits': 'bucket prefix timeoutMs onError',
  rotundaStorage: 'bucket',
  KeyvRotunda: 'bucket throwOnErrors namespaceSeparator',
  createCacheHandler: 'bucket ttlMs onError',
  'rotundaDriver with a client': OF_DRIVER,
  // Nitro passes on the whole mount, with the name of its `driver`.
  rotundaDriver: `${OF_DRIVER} url token timeoutMs transport zone r w driver`,
} as const

const ROWS = rowsOf(STORE_OPTION_TABLE)

/** Throws a TypeError that names the option. */
export function checkStoreOptions(store: keyof typeof ROWS, options: unknown): void {
  checkOptions(ROWS[store], options, [TAKES.client.connect])
}
