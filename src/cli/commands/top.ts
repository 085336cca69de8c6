/** `rotunda top`: the heaviest callers and keys of the last minute, and the slowest requests. */
import type { ActivityJson } from '../../common/status/activity-json.js'
import type { Invocation, Settings } from '../../config/settings.js'
import { type ActivityTable, activityNotes, activityTables } from '../../diagnostics/load/activity.js'
import { askJson } from '../remote/http.js'
import { oneLine, printJson, printLine, table } from '../terminal.js'

export async function top({ settings }: Invocation): Promise<number> {
  const activity = await askAboutActivity(settings)
  const parts = [...activityTables(activity).map(tableText), activityNotes(activity).map(oneLine).join('\n')]
  await (settings.json ? printJson(activity) : printLine(parts.filter(Boolean).join('\n\n')))
  return 0
}

export function askAboutActivity({ url, timeout: timeoutMs }: Settings): Promise<ActivityJson> {
  return askJson(url, { method: 'GET', path: '/v1/cluster/activity', timeoutMs }, ['callers', 'keys', 'slow'])
}

function tableText({ title, head, figures, rows }: ActivityTable): string {
  const lines = [head.map((name) => name.toUpperCase()), ...rows]
  const widthOf = (column: number) => Math.max(...lines.map((line) => line[column]!.length))
  const [first, ...rest] = lines.map((line) =>
    line.map((cell, at) => (at < figures ? cell.padStart(widthOf(at)) : cell)),
  )
  return `${title} of the last minute\n${table(first!, rest)}`
}
