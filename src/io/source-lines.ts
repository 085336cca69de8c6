/** Makes stack traces name the source files, though a node runs from the bundle (native/prepare/bundle.mjs). */
import { readFileSync } from 'node:fs'
import { BUNDLE_FOLDER } from '../common/package-files.js'

/** From line `from` on, a bundled file has these lines of a source file. All count from 1. */
interface Run {
  readonly file: string
  readonly from: number
  readonly lines: readonly number[]
}

const POSITION = /^([\w-]+\.js):(\d+):\d+/

const runsByFile = new Map<string, readonly Run[]>()

/** Replaces each position in the bundle by its source, such as `src/node/7-assembly/node.ts:120`. Other text stays as it is. */
export function withSourceLines(text: string): string {
  return text.split(BUNDLE_FOLDER.href).reduce((before, rest) => {
    const [position = '', file, line] = POSITION.exec(rest) ?? []
    const source = file === undefined ? undefined : sourceOf(file, Number(line))
    return before + (source === undefined ? BUNDLE_FOLDER.href + rest : source + rest.slice(position.length))
  })
}

function sourceOf(file: string, line: number): string | undefined {
  try {
    if (!runsByFile.has(file))
      runsByFile.set(file, JSON.parse(readFileSync(new URL(`${file}.lines`, BUNDLE_FOLDER), 'utf8')))
  } catch {
    // The package was replaced while the node ran, or no more files can be opened.
    return undefined
  }
  const run = runsByFile.get(file)?.findLast(({ from }) => from <= line)
  return run && `${run.file}:${run.lines[line - run.from]}`
}
