/** `rotunda explain BUCKET KEY`: where a key lives, and what each of its nodes holds of it. */

import { UsageError } from '../../config/errors.js'
import type { Invocation } from '../../config/settings.js'
import {
  answerText,
  type Explained,
  lettered,
  verdict,
  versionText,
} from '../../diagnostics/storage/replicas.js'
import { shownKey } from '../../io/plain-json.js'
import { quorum } from '../../protocol/coordinator/quorum.js'
import { ask, json } from '../remote/http.js'
import { oneLine, printJson, printLine, table } from '../terminal.js'

export async function explain({ settings, operands }: Invocation): Promise<number> {
  const [bucket, key] = operands as [string, string]
  const { url, timeout: timeoutMs, atomic } = settings
  const path = `/v1/explain/${encoded(bucket)}/${encoded(key)}`
  const answer = await ask(url, {
    method: 'GET',
    path,
    query: { atomic: atomic ? 'true' : undefined },
    timeoutMs,
  })
  const explained = json<Explained>(answer, url, ['preferenceList', 'replicas'])
  if (settings.json) await printJson(explained)
  else await printLine(explainedText(shownKey(bucket, key), explained, atomic))
  return 0
}

function encoded(text: string): string {
  if (text !== '.' && text !== '..') return encodeURIComponent(text)
  throw new UsageError(
    'a proxy or URL parser between here and the node treats a name of only dots as a relative path',
  )
}

function localQuorums(preferenceList: Explained['preferenceList']): string {
  const owners = preferenceList.filter(({ owner }) => owner)
  const needs = [...new Set(preferenceList.map(({ zone }) => zone))].sort().map((zone) => {
    const local = owners.filter((owner) => owner.zone === zone)
    const names = (local.length === 0 ? owners : local).map(({ name }) => name)
    return `in zone ${zone} ${quorum(names.length)} of ${names.join(', ')}`
  })
  return `The quorum local needs ${needs.join('; ')}`
}

function explainedText(
  key: string,
  { group, partition, preferenceList, replicas }: Explained,
  isAtomic: boolean,
): string {
  const { versions, held } = lettered(replicas)
  const owners = preferenceList.filter(({ owner }) => owner).map(({ name }) => name)
  const rest = preferenceList.filter(({ owner }) => !owner).map(({ name }) => name)
  const then = rest.length === 0 || isAtomic ? '' : `; fallbacks, if owners are down: ${rest.join(', ')}`
  const zoneOf = new Map(preferenceList.map(({ name, zone = '' }) => [name, zone]))
  const hasZones = new Set(zoneOf.values()).size > 1
  const rows = replicas.map((replica, index) => [
    replica.name,
    ...(hasZones ? [zoneOf.get(replica.name) ?? ''] : []),
    replica.hint ? 'holds a hint' : owners.includes(replica.name) ? 'owner' : '',
    replica.tookMs === null ? '' : `${replica.tookMs.toFixed(1)} ms`,
    replica.answer === 'ok' ? held[index]!.join(' ') : oneLine(answerText(replica)),
  ])
  return [
    `${key} is in ${group === undefined ? '' : `the group ${oneLine(JSON.stringify(group))}, in `}partition ${partition}. Its owners are ${owners.join(', ')}${then}`,
    ...(hasZones && !isAtomic ? [localQuorums(preferenceList)] : []),
    '',
    table(['NODE', ...(hasZones ? ['ZONE'] : []), 'AS', 'TOOK', 'HOLDS'], rows),
    '',
    ...versions.map(({ letter, version }) => `${letter}  ${oneLine(versionText(version))}`),
    verdict(replicas, held),
  ].join('\n')
}
