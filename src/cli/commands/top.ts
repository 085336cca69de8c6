/** `rotunda top`: the heaviest callers and keys of the last minute, and the slowest requests. */
import type { Invocation } from '../../config/settings.js'
import { type ActivityTable, activityNotes, activityTables } from '../../diagnostics/load/activity.js'
import { askAboutActivity } from '../remote/newer-routes.js'
import { oneLine, printJson, printLine, table } from '../terminal.js'

export async function top({ settings }: Invocation): Promise<number> {
  const activity = await askAboutActivity(settings.url, settings.timeout)
  const parts = [...activityTables(activity).map(tableText), activityNotes(activity).map(oneLine).join('\n')]
  await (settings.json ? printJson(activity) : printLine(parts.filter(Boolean).join('\n\n')))
  return 0
}

function tableText({ title, head, figures, rows }: ActivityTable): string {
  const lines = [head.map((name) => name.toUpperCase()), ...rows]
  const widthOf = (column: number) => Math.max(...lines.map((line) => line[column]!.length))
  const [first, ...rest] = lines.map((line) =>
    line.map((cell, at) => (at < figures ? cell.padStart(widthOf(at)) : cell)),
  )
  return `${title} of the last minute\n${table(first!, rest)}`
}
