import { importsOf } from '../imports.js'
import { type Finding, lineAt, type Source } from '../repository.js'

/**
 * The folders and files of src/node, from the top. Each may import only those that come after it, types included.
 * Biome matches the text of an import, so it would need a list of its own for each of them.
 */
export const NODE_ORDER: readonly string[] = [
  ['node.ts', 'supervisor.ts', 'gates.ts'],
  ['running.ts', 'views.ts', 'collect-metrics.ts', 'wiring/', 'job-monitor.ts'],
  ['backups/', 'indexes/', 'space/', 'anti-entropy/', 'listing/', 'watch/', 'atomic/', 'trends.ts'],
  ['requests/', 'documents/', 'activity/'],
  ['rebalance/', 'health/', 'tombstone-gc/', 'expiry/', 'repair/', 'losses/', 'streaming/'],
  ['identity/', 'membership/', 'joining/', 'buckets/', 'groups/', 'tokens/', 'time/'],
  ['startup.ts', 'replica/', 'hints/', 'peers/'],
  ['database.ts', 'administration.ts', 'view-codec.ts', 'cluster-view.ts'],
  ['refusals.ts', 'features.ts', 'requests.ts'],
  ['options.ts', 'metrics.ts', 'records.ts', 'service.ts', 'storage/'],
  ['peer-reports.ts', 'waits.ts', 'slices.ts', 'held-rows.ts', 'in-flight-tracker.ts'],
].flat()

/** 'watch/' for src/node/watch/topic.ts; undefined outside src/node. */
function roomOf(path: string): string | undefined {
  return /^src\/node\/([^/]+\/?)/.exec(path)?.[1]
}

/** Finds imports that run upward, files whose folder has no place in the order, and places that are empty. */
export function nodeOrder(sources: readonly Source[], order = NODE_ORDER): Finding[] {
  const list = 'test/house/rules/node-order.ts'
  const empty = order
    .filter((room) => !sources.some(({ path }) => roomOf(path) === room))
    .map((room) => ({ path: list, line: 1, what: `src/node/${room} is gone` }))
  const found = sources.flatMap((source) => {
    const { path, text } = source
    const room = roomOf(path)
    if (room === undefined) return []
    if (!order.includes(room)) return [{ path, line: 1, what: `give ${room} a place in ${list}` }]
    const above = order.slice(0, order.indexOf(room))
    return importsOf(source)
      .filter((imported) => above.includes(roomOf(imported) ?? ''))
      .map((imported) => ({
        path,
        line: lineAt(text, text.indexOf(`/${imported.slice('src/node/'.length, -'.ts'.length)}.js'`)),
        what: `imports ${imported}, which is above ${room}: move what both need down, or declare an interface here`,
      }))
  })
  return [...found, ...empty]
}
