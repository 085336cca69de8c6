/** The client as a web page gets it: bundled by esbuild as people run it, unconfigured. */
import { execFileSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import path from 'node:path'

export const ROOT = path.join(import.meta.dirname, '..', '..', '..', '..')

interface Metafile {
  readonly inputs: Readonly<Record<string, { readonly imports: readonly { readonly path: string }[] }>>
}

/** Writes it to `out`. `imports`: all that its files import. */
export function bundleClient(out: string): { readonly text: string; readonly imports: readonly string[] } {
  const esbuild = path.join(ROOT, 'node_modules', 'esbuild', 'bin', 'esbuild')
  const options = ['--bundle', '--minify', '--format=esm', `--outfile=${out}`, `--metafile=${out}.json`]
  execFileSync(process.execPath, [esbuild, ...options, '--log-level=error'], {
    cwd: ROOT,
    input: "export * from 'rotunda/client'",
  })
  const { inputs } = JSON.parse(readFileSync(`${out}.json`, 'utf8')) as Metafile
  const imports = Object.values(inputs).flatMap((input) => input.imports.map((one) => one.path))
  return { text: readFileSync(out, 'utf8'), imports }
}
