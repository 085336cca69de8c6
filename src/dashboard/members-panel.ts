/** The table of members: this node's view of them, and each member's own report. */

import type { MemberJson } from '../common/status/cluster-json.js'
import { bytesText, duration } from '../diagnostics/amounts.js'
import { refillText } from '../diagnostics/jobs/refill.js'
import { copiesByZone, currentMembers, isUp, partitionsOwned } from '../diagnostics/members.js'
import type { SurveyedMember as SeenMember } from '../diagnostics/survey.js'
import type { Snapshot } from './cluster-state.js'
import { type Child, columnHead, html } from './dom.js'
import type { Host, HostView } from './hosts.js'

/** The hovered or selected member, which the ring highlights. */
interface Choice {
  readonly pointed: string | undefined
  readonly pressed: string | undefined
  point(id: string | undefined): void
  press(id: string): void
}

export function membersPanel({ cluster, ring }: HostView, look: Snapshot['look'], choice: Choice): Node {
  const owned = partitionsOwned(ring)
  const most = Math.max(1, ...owned.values())
  // Unreachable members come first, because the list may be long.
  const present = currentMembers(cluster.members).sort(
    (one, other) => Number(isUp(one)) - Number(isUp(other)),
  )
  const hasZones = new Set(present.map(({ zone }) => zone)).size > 1
  const copies = copiesByZone(present, ring)
  const rows = present.map((member) => {
    const said = look?.members.find(({ id }) => id === member.id)
    return html(
      'tr',
      {
        id: `member-${member.id}`,
        class: member.id === (choice.pointed ?? choice.pressed) ? 'is-chosen' : undefined,
        onpointerenter: () => choice.point(member.id),
        onpointerleave: () => choice.point(undefined),
      },
      html('th', { scope: 'row' }, nameOf(member, choice), html('small', {}, place(member, hasZones))),
      html('td', {}, stateOf(member), refillProgress(member)),
      html(
        'td',
        { class: 'number' },
        `${owned.get(member.id) ?? 0}`,
        share((owned.get(member.id) ?? 0) / most),
      ),
      html('td', { class: 'number wide' }, free(said)),
    )
  })
  return html(
    'table',
    { class: 'members' },
    copies !== false && html('caption', {}, html('small', {}, copies)),
    html(
      'thead',
      {},
      html(
        'tr',
        {},
        columnHead('Member'),
        columnHead('State'),
        columnHead('Partitions', 'number'),
        columnHead('Disk free', 'number wide'),
      ),
    ),
    html('tbody', {}, rows),
  )
}

/** Gives keyboard and touch users the same highlight as hovering over the row. */
function nameOf({ id, name, liveness }: MemberJson, { pressed, press }: Choice): Node {
  const attributes = {
    type: 'button',
    'aria-pressed': id === pressed ? 'true' : 'false',
    title: 'Show its partitions in the ring',
    onclick: () => press(id),
  }
  return html(
    'span',
    { class: 'named' },
    html('button', attributes, name),
    liveness === 'self' && html('i', {}, 'this node'),
  )
}

/** Omits the zone if all members share one. */
function place({ zone, weight, address }: MemberJson, hasZones: boolean): string {
  return [hasZones && `zone ${zone}`, weight !== 1 && `weight ${weight}`, address].filter(Boolean).join(' · ')
}

/** An icon, the state, and its duration. */
function stateOf(member: Host): Child[] {
  const { unhealthyProcess } = member
  const { status, liveness, incomplete, silentSeconds, address, isNew } = unhealthyProcess ?? member
  const who = unhealthyProcess === undefined ? '' : `${unhealthyProcess.name} `
  const since = silentSeconds == null ? '' : ` for ${duration(silentSeconds)}`
  const signed = (sign: string, mood: string, word: string) => [
    html('span', { class: `sign is-${mood}`, 'aria-hidden': 'true' }, sign),
    html('span', { class: 'state' }, `${who}${word}`),
  ]
  if (address === '') return signed('○', 'soon', 'has not joined yet')
  if (isNew && silentSeconds == null) return signed('◔', 'busy', 'joining')
  if (liveness === 'suspected') return signed('◐', 'now', `silent${since}`)
  if (liveness === 'down') return signed('✕', 'now', `down${since}`)
  if (incomplete) return signed('◐', 'soon', 'rebuilding')
  if (status === 'joining') return signed('◔', 'busy', 'joining')
  if (status === 'leaving') return signed('◕', 'busy', 'leaving')
  return signed('●', 'well', 'up')
}

function refillProgress({ refill }: Host): Child[] {
  return refill === undefined ? [] : [html('small', {}, refillText(refill))]
}

function free(said: SeenMember | undefined): string {
  const bytes = said?.report?.condition.storage.freeBytes
  return bytes == null ? '–' : bytesText(bytes)
}

/** A progress element needs no inline style for its width. */
function share(part: number): Node {
  return html('progress', { max: 1, value: part.toFixed(2), 'aria-hidden': 'true' })
}
