/** Picks the test files of a release that test what programs and scripts see. */
import { readdirSync } from 'node:fs'
import { join, sep } from 'node:path'

const PUBLIC = [
  /^real\/\w+\/(client(?!-bundle|-model)|bulk|start-node|next-cache|[\w-]*-stor(e|es|age)$)[^/]*$/,
  /^real\/\w+\/(http-|websocket|[\w-]*-protocol|bucket-list|[\w-]*tokens|reasons|written)[^/]*$/,
  // The model hooks into private parts of its own client. Today's model plays its cases on that client instead.
  /^real\/manual\/(?!client-model)/,
  /^real\/ecosystem\/hosts\/(.*manual|test-cluster)/,
  /^unit\/(cli\/(cli|import-)|config\/quantities)/,
  /^real\/cluster\/(.*\/)?(cli|.*-commands?|backup.*|dev|doctor|entries|tokens|top)$/,
]

/** Paths below test/, without `.test.ts`. Throws if a pattern finds nothing, as after its folder has moved. */
export function publicFiles(checkout: string): string[] {
  const files = readdirSync(join(checkout, 'test'), { recursive: true, encoding: 'utf8' }).flatMap(
    (file) => /^(.*)\.test\.ts$/.exec(file.replaceAll(sep, '/'))?.[1] ?? [],
  )
  const stale = PUBLIC.find((pattern) => !files.some((file) => pattern.test(file)))
  if (stale !== undefined) throw new Error(`No test file in ${checkout} matches ${stale}.`)
  return files.filter((file) => PUBLIC.some((pattern) => pattern.test(file)))
}
