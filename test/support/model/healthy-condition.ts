import type { ConditionJson } from '../../../src/common/status/cluster-json.js'

const MB = 1_000_000
const GB = 1_000 * MB

/** The report of a member in which the doctor finds nothing. */
export const HEALTHY = {
  ...{ build: '1.0.0', wallMs: 0, reasons: [], unsettled: [], knownElsewhere: null },
  time: { basis: 'agreed', isInDoubt: false, hostAheadMs: 0 },
  ...{ exposure: [], requiresAuth: false, inTheClear: [], tokens: { expiring: [], mistakes: [] } },
  ...{ unmerged: [], unmergedSnapshots: [], unmergedCopies: [], placement: [] },
  storage: {
    ...{ state: 'open', stalledSeconds: 0, stalledIn: null, unmeasured: null, slowMs: 0 },
    ...{ tablesDamaged: 0, tables: null, rowsDamaged: 0, fences: 0 },
    ...{ freeBytes: 100 * GB, floorBytes: 100 * MB, isFull: false, shrinking: { bytes: 0, seconds: 2_400 } },
  },
  hints: { bytes: 0, limitBytes: 4 * GB, stillSeconds: 0 },
  ...{ unknownBacklogs: [], reapingStillSeconds: 0, expiry: null, comparedSeconds: 10 },
  ...{ certificateEndsMs: null, certificateWarningMs: null },
  ...{ clientAuthoritiesEndMs: null, clientAuthoritiesWarningMs: null },
  means: { openFilesLimit: 16_384, memoryBytes: 100 * MB, memoryLimitBytes: GB, swappedBytes: 0, cores: 2 },
  ...{ memoryShortage: null, busyPercent: null, hotSpot: null, sickness: null },
  ...{ clients: [], floods: [], shortages: [], unanswered: [], poorLinks: [], restarts: [] },
  ...{ losses: [], unsyncedLoss: null, majorityLoss: null, withoutMajority: null, atomic: null },
  pace: {
    pace: 'normal',
    untilMs: null,
    afterwards: null,
    share: 1,
    limitedBy: 'nothing',
    transferRate: null,
  },
  ...{ groups: { large: [], ungrouped: [] }, unbuiltIndexes: [], lastBackup: null },
} satisfies ConditionJson
