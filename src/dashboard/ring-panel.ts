/**
 * Draws the ring. The inner bands show each partition's owners, with the first outermost. The outer band shows the
 * members, sized by weight and grouped by zone. Each member has a shade; unreachable ones are hatched, and the
 * selected one is highlighted.
 */

import type { ClusterJson, MemberJson, RingJson } from '../common/status/cluster-json.js'
import { count } from '../diagnostics/amounts.js'
import { isAway, isUp } from '../diagnostics/members.js'
import { type Child, html, show, svg } from './dom.js'

/** The middle is at 0, 0. */
const HALF_HEIGHT = 172
const LETTER_WIDTH = 7.5
const PARTITIONS = { inner: 92, outer: 126 }
const MEMBERS = { inner: 132, outer: 143 }
const LABELS = 152
const ZONES = 78
/** Between members and between zones, in turns. */
const GAP = 0.006
const ZONE_GAP = 0.01
/** With more members than this, labels run along the radius. */
const LABELS_FLAT = 12
const NAME_LETTERS = 11
const SHADES = 6
/** With more partitions than this, gaps between them do not fit. */
const GAPS_UP_TO = 128

/** Converts polar coordinates to a point. Turns count clockwise from the top. */
function point(radius: number, turn: number): string {
  const angle = 2 * Math.PI * (turn - 0.25)
  return `${(radius * Math.cos(angle)).toFixed(1)} ${(radius * Math.sin(angle)).toFixed(1)}`
}

function arc(radius: number, from: number, to: number): string {
  return `A${radius} ${radius} 0 ${Math.abs(to - from) > 0.5 ? 1 : 0} ${to > from ? 1 : 0} ${point(radius, to)}`
}

/** A piece of a band. */
function piece(inner: number, outer: number, from: number, to: number): string {
  return `M${point(outer, from)}${arc(outer, from, to)}L${point(inner, to)}${arc(inner, to, from)}Z`
}

interface Placed {
  readonly member: MemberJson
  readonly index: number
  readonly from: number
  readonly to: number
}

/** Assigns an arc to each member that owns partitions, sorted by zone and name. */
function placed(cluster: ClusterJson, ring: RingJson): readonly Placed[] {
  const members = ring.members
    .flatMap(({ id }, index) => {
      const member = cluster.members.find((each) => each.id === id)
      return member === undefined ? [] : [{ member, index }]
    })
    .sort(
      ({ member: one }, { member: other }) => compare(one.zone, other.zone) || compare(one.name, other.name),
    )
  const zones = new Set(members.map(({ member }) => member.zone)).size
  const weights = members.reduce((sum, { member }) => sum + member.weight, 0)
  const free = 1 - (members.length > 1 ? members.length * GAP : 0) - (zones > 1 ? zones * ZONE_GAP : 0)
  // The first gap is centred on the top.
  let turn = members.length > 1 ? (GAP + (zones > 1 ? ZONE_GAP : 0)) / 2 : 0
  return members.map(({ member, index }, place) => {
    if (place > 0 && members[place - 1]!.member.zone !== member.zone) turn += ZONE_GAP
    const from = turn
    // An SVG arc cannot be a full circle.
    const to = from + Math.min(0.9999, (free * member.weight) / weights)
    turn = to + GAP
    return { member, index, from, to }
  })
}

function compare(one: string, other: string): number {
  return one < other ? -1 : one > other ? 1 : 0
}

/** The cells of each member, by ring index. Adjacent cells are joined if gaps do not fit. */
function cells({ q, n, partitions, members }: RingJson): string[] {
  const paths = members.map(() => '')
  const height = (PARTITIONS.outer - PARTITIONS.inner) / n
  const gap = q <= GAPS_UP_TO ? Math.min(0.15 / q, 0.0006) : 0
  for (let rank = 0; rank < n; rank++) {
    const outer = PARTITIONS.outer - rank * height
    let from = 0
    for (let partition = 0; partition < q; partition++) {
      const owner = partitions[partition]![rank]
      const goesOn = gap === 0 && partition + 1 < q && partitions[partition + 1]![rank] === owner
      if (goesOn) continue
      if (owner !== undefined)
        paths[owner] += piece(
          outer - height + 0.8,
          outer,
          from / q + gap,
          Math.min(0.9999, (partition + 1) / q - gap),
        )
      from = partition + 1
    }
  }
  return paths
}

function stateClass(member: MemberJson): string {
  if (!isUp(member)) return 'is-away'
  return member.status === 'joining' ? 'is-joining' : ''
}

export class RingPanel {
  readonly element = html('figure', { class: 'ring' })
  readonly #choose: (id: string | undefined) => void
  #cells: { readonly ring: RingJson; readonly paths: readonly string[] } | undefined
  #shown = ''

  /** `choose` receives the id of the hovered member. */
  constructor(choose: (id: string | undefined) => void) {
    this.#choose = choose
  }

  /** `marked`: the partition of the key that the user looked up. */
  show(cluster: ClusterJson, ring: RingJson, chosen: string | undefined, marked: number | undefined): void {
    const facts = cluster.members.map(({ id, name, zone, weight, status, liveness }) => [
      id,
      name,
      zone,
      weight,
      status,
      liveness,
    ])
    const shown = JSON.stringify([ring.ringDigest, facts, chosen, marked])
    if (shown === this.#shown) return
    this.#shown = shown
    if (this.#cells?.ring !== ring) this.#cells = { ring, paths: cells(ring) }
    const { paths } = this.#cells
    const members = placed(cluster, ring)
    const isChosen = members.some(({ member }) => member.id === chosen)
    const letters = Math.max(...members.map(({ member }) => shortName(member).length))
    const halfWidth = LABELS + 8 + LETTER_WIDTH * letters
    const halfHeight = members.length > LABELS_FLAT ? halfWidth : HALF_HEIGHT
    const picture = svg(
      'svg',
      {
        viewBox: `${-halfWidth} ${-halfHeight} ${2 * halfWidth} ${2 * halfHeight}`,
        role: 'img',
        'aria-label': described(cluster, ring),
        class: [isChosen && 'has-chosen', members.length > LABELS_FLAT && 'is-fine']
          .filter(Boolean)
          .join(' '),
      },
      hatch(),
      members.map((each, place) => this.#member(each, paths[each.index]!, place, members.length, chosen)),
      zoneLabels(members),
      marked !== undefined && mark(marked, ring.q),
      middle(
        cluster,
        ring,
        members.find(({ member }) => member.id === chosen),
      ),
    )
    show(this.element, picture)
  }

  #member(
    { member, from, to }: Placed,
    owned: string,
    place: number,
    members: number,
    chosen: string | undefined,
  ): SVGElement {
    const classes = [
      'member',
      `shade-${place % SHADES}`,
      stateClass(member),
      member.id === chosen && 'is-chosen',
    ]
    return svg(
      'g',
      {
        class: classes.filter(Boolean).join(' '),
        onpointerenter: () => this.#choose(member.id),
        onpointerleave: () => this.#choose(undefined),
      },
      svg('path', { class: 'owned', d: owned }),
      svg('path', { class: 'arc', d: piece(MEMBERS.inner, MEMBERS.outer, from, to) }),
      label(member, (from + to) / 2, members),
    )
  }
}

/** The pattern for unreachable members, which does not rely on colour. */
function hatch(): SVGElement {
  const attributes = {
    id: 'hatch',
    width: 5,
    height: 5,
    patternUnits: 'userSpaceOnUse',
    patternTransform: 'rotate(45)',
  }
  return svg(
    'defs',
    {},
    svg(
      'pattern',
      attributes,
      svg('rect', { class: 'hatch-ground', width: 5, height: 5 }),
      svg('rect', { class: 'hatch-line', width: 2, height: 5 }),
    ),
  )
}

function shortName(member: MemberJson): string {
  const { name } = member
  const sign = isUp(member) ? '' : '✕ '
  return `${sign}${name.length > NAME_LETTERS ? `${name.slice(0, NAME_LETTERS - 1)}…` : name}`
}

function label(member: MemberJson, turn: number, members: number): SVGElement {
  const text = shortName(member)
  const [x, y] = point(LABELS, turn).split(' ') as [string, string]
  const isLeft = turn > 0.5
  if (members > LABELS_FLAT) {
    const degrees = (360 * (turn - 0.25) + (isLeft ? 180 : 0)).toFixed(1)
    const anchor = isLeft ? 'end' : 'start'
    return svg(
      'text',
      {
        class: 'name is-small',
        'text-anchor': anchor,
        transform: `translate(${x} ${y}) rotate(${degrees})`,
        dy: '.35em',
      },
      text,
    )
  }
  const side = Math.sin(2 * Math.PI * turn)
  const anchor = Math.abs(side) < 0.25 ? 'middle' : side > 0 ? 'start' : 'end'
  const height = -Math.cos(2 * Math.PI * turn)
  return svg(
    'text',
    { class: 'name', x, y, 'text-anchor': anchor, dy: `${(0.35 + 0.4 * height).toFixed(2)}em` },
    text,
  )
}

/** Labels follow the inside of the band, and are reversed in the lower half to stay upright. */
function zoneLabels(members: readonly Placed[]): Child[] {
  const zones = [...new Set(members.map(({ member }) => member.zone))]
  if (zones.length < 2) return []
  return zones.flatMap((zone, index) => {
    const all = members.filter(({ member }) => member.zone === zone)
    const [from, to] = [all[0]!.from, all.at(-1)!.to]
    const isBelow = Math.cos(Math.PI * (from + to)) < 0
    const radius = isBelow ? ZONES + 8 : ZONES
    const path = isBelow
      ? `M${point(radius, to)}${arc(radius, to, from)}`
      : `M${point(radius, from)}${arc(radius, from, to)}`
    return [
      svg('path', { id: `zone-${index}`, class: 'zone-line', d: path }),
      svg(
        'text',
        { class: 'zone', 'text-anchor': 'middle' },
        svg('textPath', { href: `#zone-${index}`, startOffset: '50%' }, `zone ${zone}`),
      ),
    ]
  })
}

/** Points at one partition from inside. */
function mark(partition: number, q: number): SVGElement {
  const turn = (partition + 0.5) / q
  const half = Math.max(0.5 / q, 0.004)
  return svg('path', {
    class: 'mark',
    d: `M${point(PARTITIONS.inner - 2, turn)}L${point(PARTITIONS.inner - 12, turn - 2 * half)}L${point(PARTITIONS.inner - 12, turn + 2 * half)}Z${piece(PARTITIONS.inner, PARTITIONS.outer, turn - half, turn + half)}`,
  })
}

function middle({ n, q }: ClusterJson, ring: RingJson, chosen: Placed | undefined): Child[] {
  const line = (text: string, dy: number, name: string) =>
    svg('text', { y: dy, class: name, 'text-anchor': 'middle' }, text)
  if (chosen === undefined)
    return [
      line(`${q}`, 2, 'middle-large'),
      line(q === 1 ? 'partition' : 'partitions', 18, 'middle-small'),
      line(n === 1 ? 'one copy' : `${n} copies each`, 33, 'middle-small'),
    ]
  const owned = ring.partitions.filter((owners) => owners.includes(chosen.index)).length
  const first = ring.partitions.filter(([owner]) => owner === chosen.index).length
  return [
    line(`${owned}`, 2, 'middle-large'),
    line('partitions,', 18, 'middle-small'),
    line(`first owner of ${first}`, 33, 'middle-small'),
  ]
}

function described({ members, q, n }: ClusterJson, ring: RingJson): string {
  const away = members.filter(isAway)
  const reached =
    away.length === 0 ? 'all can be reached' : `${away.map(({ name }) => name).join(', ')} cannot be reached`
  return `The ring: ${count(q, 'partition')} with ${n} copies each on ${count(ring.members.length, 'member')}; ${reached}`
}
