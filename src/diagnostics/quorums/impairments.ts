/** Why a member that is up may still be of no use to a quorum. `ok-to-stop` and the dashboard count by this one rule. */
import { LINK_TROUBLES, sicknessText } from '../../common/status/terms.js'
import { diskTrouble } from '../load/resources.js'
import type { SurveyedMember } from '../survey.js'

export interface Impairment {
  /** Of the member. */
  readonly id: string
  readonly kind:
    | 'disk'
    | 'lost-rows'
    | 'slow-disk'
    | 'pauses'
    | 'unmeasured'
    | 'no-vote'
    | 'unknown'
    | 'no-link'
    | 'poor-link'
  /** A sentence that names the member. */
  readonly text: string
}

/** With these, a member serves every call, but perhaps too late. */
export const SLOWING: readonly Impairment['kind'][] = ['slow-disk', 'pauses']

/** For the calls that `coordinator` takes from its clients. */
export function impairmentsOf(
  { id, name, liveness, report }: SurveyedMember,
  coordinator: SurveyedMember,
): Impairment[] {
  const { storage, atomic, unsettled, sickness } = report?.condition ?? {}
  const { misses = [], condition } = coordinator.report ?? {}
  const isIt = (one: { readonly id: string }) => one.id === id
  const disk = storage && diskTrouble(storage)
  const link = condition?.poorLinks.find(isIt)
  const neverVotes = atomic?.blockers.some((one) => one.name === name && one.reason === 'os')
  const isDamaged = Boolean(unsettled?.length && (storage?.tablesDamaged || storage?.rowsDamaged))
  const texts: [Impairment['kind'], string | false | undefined][] = [
    ['disk', disk && `the disk of ${name} ${disk}`],
    ['lost-rows', (report?.isIncomplete || isDamaged) && `${name} has lost rows`],
    ['slow-disk', Boolean(storage?.slowMs) && `the disk of ${name} takes ${storage!.slowMs} ms for a write`],
    ['pauses', Boolean(sickness?.pauses) && `${name} ${sicknessText(sickness!)}`],
    ['unmeasured', storage?.unmeasured != null && `the disk of ${name} cannot be measured`],
    ['no-vote', neverVotes && `${name} runs with durability os, and never votes on atomic keys`],
    ['unknown', report === undefined && liveness !== 'up' && !misses.some(isIt) && `${name} cannot be asked`],
    ['no-link', misses.some(isIt) && `${coordinator.name} does not reach ${name}`],
    ['poor-link', link && `the link from ${coordinator.name} to ${name} ${LINK_TROUBLES[link.trouble]}`],
    ['poor-link', condition?.unanswered.some(isIt) && `${name} answers few requests of ${coordinator.name}`],
  ]
  return texts.flatMap(([kind, text]) => (text ? { id, kind, text } : []))
}

export function isMajority<Owner>(owners: readonly Owner[], counts: (owner: Owner) => boolean): boolean {
  return owners.filter(counts).length > owners.length / 2
}
