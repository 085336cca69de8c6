/** How a request is refused while a member is too old for a feature that it needs. wire/versions.ts lists the features. */

import * as upgrade from '../common/needs-upgrade.js'
import { type Feature, WIRE_OF } from '../wire/versions.js'
import type { Failure } from './requests.js'

const UNTIL_UPGRADED = 'once every member is upgraded, and one still runs an older build'

const REFUSALS = {
  atomicKeys: { code: 'NOT_READY', message: `Atomic keys work ${UNTIL_UPGRADED}.`, begun: false },
  bucketNames: {
    code: 'BAD_PARAM',
    message: 'Buckets can be listed once all members are upgraded to this version.',
  },
  cancelledLeaves: upgrade.NO_CANCEL,
  documentConditions: upgrade.NO_CREATE_OPTION,
  documentLives: upgrade.NO_RERUN,
  documentRemovals: upgrade.NO_REPLACE,
  documents: upgrade.NO_DOCUMENTS,
  dryRestores: { code: 'NOT_READY', message: `A dry run of a restore works ${UNTIL_UPGRADED}.` },
  exactScopes: {
    code: 'BAD_PARAM',
    message: 'A scope for one bucket (read=BUCKET) works once all members are upgraded; nothing was changed.',
  },
  expiry: {
    code: 'BAD_PARAM',
    message: `Expiry and resolve: newest work ${UNTIL_UPGRADED}; nothing was written.`,
  },
  groupedIndexes: upgrade.NO_GROUPED_INDEXES,
  indexes: upgrade.NO_INDEXES,
  ranges: upgrade.NO_RANGES,
  repairRequests: {
    code: 'NOT_PASSED_ON',
    message: 'That member is down, or runs a release before 0.4.0; nothing was done.',
  },
  retryMarks: {
    code: 'BAD_PARAM',
    reason: 'age-needs-upgrade',
    message: `A put or delete takes age ${UNTIL_UPGRADED}; nothing was written.`,
  },
  sites: { code: 'BAD_PARAM', message: `The quorums local and zones work ${UNTIL_UPGRADED}.` },
  space: {
    code: 'NOT_READY',
    message:
      'Compaction works once every member is upgraded to 0.5.0, and one still runs an older build; nothing was done.',
  },
  watches: { code: 'BAD_PARAM', message: `Watches work ${UNTIL_UPGRADED}.` },
} as const satisfies { readonly [Name in Feature]?: Omit<Failure, 'status'> }

/** The features that requests of one kind may need, each with the test of whether one does. The first that lacks counts. */
export type Needs<Request> = { readonly [Name in keyof typeof REFUSALS]?: (request: Request) => unknown }

/** The refusal of a request that needs this feature. Undefined if `wire` has it. */
export function lacks(feature: keyof typeof REFUSALS, wire: number): Failure | undefined {
  return wire >= WIRE_OF[feature] ? undefined : { status: 'error', ...REFUSALS[feature] }
}

export function lacksAny<Request>(
  needs: Needs<Request>,
  request: Request,
  wire: number,
): Failure | undefined {
  const features = Object.keys(needs) as (keyof typeof needs)[]
  const lacking = features.find((feature) => wire < WIRE_OF[feature] && needs[feature]!(request))
  return lacking && lacks(lacking, wire)
}

/**
 * The highest wire version up to `most` that all of these nodes speak, as far as they count as there. A node may have
 * gone back to an older build before gossip has told so.
 */
export function wireAmong(
  nodes: readonly string[],
  isThere: (node: string) => boolean,
  wireWith: (node: string) => number,
  most: number,
): number {
  return nodes.reduce((wire, node) => (isThere(node) ? Math.min(wire, wireWith(node)) : wire), most)
}
