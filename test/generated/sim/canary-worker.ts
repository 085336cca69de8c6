/** A process that searches for one canary after the other, as cli-canaries.ts asks. */
import { canaryNamed, type SeedCanary } from './canaries/index.js'
import { search } from './canary-search.js'

export interface SearchJob {
  readonly name: string
  readonly seeds: readonly number[]
}

process.on('message', async ({ name, seeds }: SearchJob) => {
  process.send?.(await search(canaryNamed(name) as SeedCanary, seeds))
})
process.on('disconnect', () => process.exit(0))
