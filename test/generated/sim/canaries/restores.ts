/** Bugs of restores beside exact updates. */
import type { Canary, Patch } from './canary.js'

function canary(name: string, description: string, ...patches: Patch[]): Canary {
  return { name, description, breaks: ['updates'], focus: { only: ['two-histories'], nodes: 3 }, patches }
}

export const RESTORE_CANARIES: readonly Canary[] = [
  canary(
    'restore-joins-ballots',
    'A restore lets the ballots of two histories decide between their updates.',
    {
      file: 'src/protocol/backups/merged-row.js',
      find: 'isJoinRight && !outbids && edits.size === 0',
      replace: 'true',
    },
  ),
  canary(
    'update-stays-below-restored-ballot',
    'An update has a lower ballot than the restored document names, and passes for failed beside a change.',
    {
      file: 'src/protocol/updates/ballots.js',
      find: '(isOwn || ballot <= HIGHEST_FOREIGN)',
      replace: 'isOwn',
    },
  ),
  canary(
    'restore-revives-replaced-update',
    'A restore takes an update that was replaced for one of another history.',
    {
      file: 'src/protocol/backups/merged-row.js',
      find: '...present.replaced(saved),',
      replace: '',
    },
  ),
]
