/**
 * The progress of rebalancing, hidden while no partition moves. The health panel has the advice on members that block
 * it.
 */

import type { ClusterJson } from '../common/status/cluster-json.js'
import { barText, blockingDisks, shareMoved } from '../diagnostics/jobs/rebalance.js'
import type { Snapshot } from './cluster-state.js'
import { type Child, html } from './dom.js'

export function rebalancePanel({ move, members }: ClusterJson, { arrived, look }: Snapshot): Child {
  if (move == null) return undefined
  const share = shareMoved(move, arrived)
  return html(
    'section',
    { id: 'move', class: 'card' },
    html('h2', {}, sentence(members)),
    html('progress', {
      class: 'moving',
      max: 1,
      value: share.toFixed(3),
      'aria-label': 'Partitions that have arrived',
    }),
    html('p', {}, barText(move, arrived)),
    look &&
      blockingDisks(look).map(({ name, trouble }) =>
        html('p', { class: 'refused' }, `The disk of ${name} ${trouble}: transfers that need it wait.`),
      ),
  )
}

function sentence(members: ClusterJson['members']): string {
  const of = (status: string) => members.filter((member) => member.status === status).map(({ name }) => name)
  const told = [
    ...of('joining').map((name) => `${name} is joining`),
    ...of('leaving').map((name) => `${name} is leaving`),
  ]
  return told.length === 0 ? 'Rebalancing' : told.join(', ')
}
