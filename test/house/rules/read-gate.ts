import { type Finding, lineAt, type Source } from '../repository.js'

/** `own.incomplete`, also taken apart. */
const RAW_FLAG = /\bown[?!]?\.incomplete\b|\{[^{}]*\bincomplete\b[^{}]*\} = [\w.#]*\bown\b/g

/** Where it may be read, and why. */
const ALLOWED: Readonly<Record<string, string>> = {
  'src/protocol/membership/membership.ts': 'keeps the gate',
  'src/node/3-cluster/membership/membership-service.ts': 'saves it',
  'src/node/4-upkeep/repair/': 'runs the refill',
  'src/node/6-features/anti-entropy/anti-entropy.ts': 'plans exchanges',
  'src/node/6-features/listing/spare-members.ts': 'picks whom to ask',
  'src/node/4-upkeep/rebalance/rebalancer.ts': 'records transfers, whose exchanges were judged when they ran',
  'src/protocol/joining/sponsor.ts': 'admits nodes',
  'src/protocol/updates/promises.ts': 'counts no ballot during a refill, and raises its floor after one',
  'src/protocol/watch/log-history.ts': 'forgets history when the membership changes',
  'src/node/7-assembly/collect-metrics.ts': 'shows it',
  'src/node/4-upkeep/health/': 'shows it',
  'src/node/7-assembly/job-monitor.ts': 'shows it',
  'src/node/7-assembly/views.ts': 'shows it',
  'src/node/7-assembly/wiring/conditions.ts': 'shows it',
}

export function rawIncomplete(sources: readonly Source[]): Finding[] {
  return sources
    .filter(({ path }) => /^src\/(node|protocol)\//.test(path))
    .filter(({ path }) => !Object.keys(ALLOWED).some((allowed) => path.startsWith(allowed)))
    .flatMap(({ path, text }) =>
      [...text.matchAll(RAW_FLAG)].map((match) => ({
        path,
        line: lineAt(text, match.index),
        what: 'reads own.incomplete, which may change while the disk answers: take a ticket from membership.gate before the read',
      })),
    )
}
