/** Warns of surprises of placement: flags that a restart ignores, a zone too small for its share, fewer members than N, a certificate for another address, and files that would fail a start. */

import { isCoreName } from '../../../common/core-names.js'
import type { PlacementWarning } from '../../../common/status/cluster-json.js'
import { CANNOT_START } from '../../../common/status/terms.js'
import type { Log } from '../../../ports/log.js'
import type { Membership } from '../../../protocol/membership/membership.js'
import { departed, factsOf, weightAndZone } from '../../../protocol/membership/state.js'
import type { Table } from '../../../protocol/membership/table.js'
import type { NodeOptions } from '../../1-base/options.js'
import type { Service } from '../../1-base/service.js'
import { tooFewMembers } from '../../3-cluster/membership/changes.js'

/** A zone is crowded if its members hold at least this times the others' share, in all and by weight. */
const CROWDED_TIMES = 1.5

interface Holder {
  readonly name: string
  readonly zone: string
  readonly weight: number
  /** Its target number of partitions. */
  readonly due: number
}

/** By zone. Copies are spread over zones whatever their size, so a small zone's members hold the most. */
export function crowdedZones(members: readonly Holder[], partitions: number): Map<string, PlacementWarning> {
  const sum = (some: readonly Holder[], of: 'due' | 'weight') =>
    some.reduce((total, one) => total + one[of], 0)
  const warnings = new Map<string, PlacementWarning>()
  for (const zone of new Set(members.map((one) => one.zone))) {
    const inside = members.filter((one) => one.zone === zone)
    const outside = members.filter((one) => one.zone !== zone)
    const [each, others] = [sum(inside, 'due') / inside.length, sum(outside, 'due') / outside.length]
    const byWeight =
      sum(inside, 'due') / sum(inside, 'weight') / (sum(outside, 'due') / sum(outside, 'weight'))
    if (outside.length === 0 || Math.min(each / others, byWeight) < CROWDED_TIMES - 1e-6) continue
    const share =
      Math.round(each) === partitions
        ? 'a copy of every key'
        : `${Math.round(each)} of ${partitions} partitions`
    const who =
      inside.length === 1
        ? `${inside[0]!.name} is alone in zone ${zone} and`
        : `Each of the ${inside.length} members of zone ${zone}`
    warnings.set(zone, {
      problem: `${who} holds ${share}, ${(each / others).toFixed(1)} times as much as a member of another zone`,
      remedy:
        'Give zones equally many members, and let those of a site join or leave together: docs/operate/sites.md#adding-a-site',
    })
  }
  return warnings
}

/** `host` is the advertised one, if the certificate of the process `name` lacks it. The primary speaks for its member. */
export function misnamedCertificate(name: string, host: string | undefined): PlacementWarning[] {
  if (host === undefined || isCoreName(name)) return []
  return [
    {
      urgency: 'now',
      problem: `${name}'s certificate does not name ${host}, which it advertises: clients refuse new connections there`,
      remedy: `Replace its files with a certificate that also names ${host} in its subjectAltName; the node takes them within seconds. Or restart it with an --advertise that the certificate names`,
    },
  ]
}

export function cannotStart(name: string, fault: string | undefined): PlacementWarning[] {
  if (fault === undefined) return []
  return [
    {
      urgency: 'soon',
      problem: `${name} ${CANNOT_START}: ${fault}`,
      remedy: 'Correct that while it still runs: docs/reference/checks.md#files-that-a-start-needs',
    },
  ]
}

export class PlacementWarnings implements Service {
  /** About this member. Of a zone's members the first speaks for all. */
  found: readonly PlacementWarning[] = []
  readonly #membership: Membership
  readonly #given: NodeOptions['given']
  readonly #log: Pick<Log, 'warn'>
  #table: Table | undefined

  constructor(membership: Membership, given: NodeOptions['given'], log: Pick<Log, 'warn'>) {
    this.#membership = membership
    this.#given = given
    this.#log = log
  }

  tick(): void {
    const { ring, self, state, confirmed } = this.#membership
    if (ring.table === this.#table || !confirmed) return
    this.#table = ring.table
    const before = this.found
    const isMember = ring.table.hosts.includes(self) && !departed(state).has(self)
    this.found = isMember ? [...this.#ignoredFlags(), ...this.#crowding(), ...this.#shrinking()] : []
    for (const warning of this.found)
      if (!before.some(({ problem }) => problem === warning.problem))
        this.#log.warn('placement', { ...warning })
  }

  /** A restart must not move data, nor undo what an operator has set since. */
  #ignoredFlags(): PlacementWarning[] {
    const { state, self, own } = this.#membership
    const recorded = weightAndZone(state, self)
    return (['zone', 'weight'] as const).flatMap((flag) => {
      const given = this.#given?.[flag]
      if (given === undefined || given === recorded[flag]) return []
      return {
        problem: `${own.name} was started with --${flag} ${given}, but its ${flag} is ${recorded[flag]}: the flag counts only when a node first joins`,
        remedy: `Correct the flag, or move the data: rotunda ${flag} ${own.name} ${given}`,
      }
    })
  }

  /** How many members fewer than N the cluster has. One that has never been larger is no surprise, and lacks none. */
  get membersLacking(): number {
    const { state, ring } = this.#membership
    const { hosts, copies, gone } = ring.table
    const hasShrunk = state.facts.some(({ id, name }) => gone.includes(id) && !isCoreName(name))
    return hasShrunk ? Math.max(0, copies - hosts.length) : 0
  }

  /** The first member speaks for all. */
  #shrinking(): PlacementWarning[] {
    const { ring, self } = this.#membership
    if (this.membersLacking === 0 || ring.table.hosts[0] !== self) return []
    return [{ ...tooFewMembers(ring.table)!, urgency: ring.table.hosts.length > 2 ? 'soon' : 'now' }]
  }

  #crowding(): PlacementWarning[] {
    const { state, ring, self } = this.#membership
    const { hosts, dues, partitions } = ring.table
    const zone = ring.zones.of(self)
    if (!ring.hasZones || ring.zones.within(hosts, zone)[0] !== self) return []
    const members = hosts.map((id, at) => ({
      name: factsOf(state, id)?.name ?? id,
      ...weightAndZone(state, id),
      due: dues[at]!,
    }))
    const warning = crowdedZones(members, partitions).get(zone)
    return warning === undefined ? [] : [warning]
  }
}
