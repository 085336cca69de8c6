/** `rotunda usage`: the size of each bucket and index, and of each member's database. */
import type { UsageJson } from '../../common/status/cluster-json.js'
import type { Invocation } from '../../config/settings.js'
import { bucketLabel, indexLabel, sizeText, usageNotes } from '../../diagnostics/load/usage.js'
import { askJson } from '../remote/http.js'
import { oneLine, printJson, printLine, table, wrapped } from '../terminal.js'

export async function usage({ settings }: Invocation): Promise<number> {
  const request = { method: 'GET', path: '/v1/cluster/usage', timeoutMs: settings.timeout } as const
  const found = await askJson<UsageJson>(settings.url, request, ['members'])
  await (settings.json ? printJson(found) : printLine(usageText(found)))
  return 0
}

function usageText(found: UsageJson): string {
  const total = found.buckets.reduce((sum, { bytes }) => sum + bytes, 0)
  const size = (bytes: number | null) => sizeText(bytes).padStart(8)
  const share = (bytes: number) => `${Math.round((100 * bytes) / (total || 1))} %`.padStart(5)
  const buckets = found.buckets.map((one) => [bucketLabel(one), one.keys, size(one.bytes), share(one.bytes)])
  const indexes = found.indexes.map((one) => [
    indexLabel(one),
    size(one.bytes).padStart(10),
    one.ready ? 'ready' : 'building',
  ])
  const members = found.members.map(({ name, bytes, freeBytes }) => [name, size(bytes), size(freeBytes)])
  return [
    buckets.length > 0 && table(['BUCKET', 'KEYS', 'ONE COPY', 'SHARE'], buckets),
    indexes.length > 0 && table(['INDEX', 'ALL COPIES', 'STATE'], indexes),
    table(['MEMBER', 'DATABASE', '    FREE'], members),
    usageNotes(found)
      .map((note) => wrapped(oneLine(note), ''))
      .join('\n'),
  ]
    .filter(Boolean)
    .join('\n\n')
}
