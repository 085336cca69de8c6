/**
 * Loaded into each node of the expiry benchmark with `--import`, so that a run waits neither for a TTL nor for the grace
 * period of two minutes. The query of its URL has `graceMs`, and `wallMs`, to which SIGUSR2 sets the node's wall clock.
 */
import { pathToFileURL } from 'node:url'

const query = new URL(import.meta.url).searchParams

// The node may be of another build than this file.
const { limits } = await import(new URL('../dist/src/common/limits.js', pathToFileURL(process.argv[1]!)).href)
limits.expiryGraceMs = Number(query.get('graceMs'))

// The node's own clock is inside its bundle, out of reach.
const trueNow = Date.now
process.on('SIGUSR2', () => {
  const aheadMs = Number(query.get('wallMs')) - trueNow()
  Date.now = () => trueNow() + aheadMs
})
