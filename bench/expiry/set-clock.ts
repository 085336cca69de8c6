/**
 * Loaded into each node of the expiry benchmark with `--import`, so that a run waits neither for a TTL nor for the grace
 * period of two minutes. The query of its URL has `graceMs`, and `wallMs`, to which SIGUSR2 sets the node's wall clock.
 */
import { pathToFileURL } from 'node:url'

const query = new URL(import.meta.url).searchParams

/** The node may be of another build than this file. */
function ofNode(path: string) {
  return import(new URL(`../dist/src/${path}`, pathToFileURL(process.argv[1]!)).href)
}

const { limits } = await ofNode('common/limits.js')
const { systemClock } = await ofNode('io/clock.js')
limits.expiryGraceMs = Number(query.get('graceMs'))
process.on('SIGUSR2', () => {
  const aheadMs = Number(query.get('wallMs')) - Date.now()
  systemClock.wallMs = () => Date.now() + aheadMs
})
