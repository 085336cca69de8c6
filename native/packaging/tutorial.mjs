/**
 * Runs the tutorial's steps with curl and the command line in a shell, in order, and compares the output with the page.
 * Only the ports differ, and the command is this checkout's.
 */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import os from 'node:os'
import path from 'node:path'
import { ROOT, run } from '../prepare/run.mjs'

const PAGE = 'docs/start/curl.md'
const FIRST_PORT = 7400
const MARK = '\u0001'

/** Commands with the lines shown below each. */
export function steps(page) {
  const blocks = [...page.matchAll(/```console\n(.*?)```/gs)].map(([, text]) => text)
  return blocks.flatMap((block) =>
    block
      .split(/^\$ /m)
      .slice(1)
      .map((text) => {
        const [command, ...shown] = text.trimEnd().split('\n')
        return { command, shown }
      }),
  )
}

/** True if the output contains the lines that the page shows. `…` matches anything. */
export function agrees(output, shown) {
  let at = 0
  for (const piece of shown.join('\n').split('…')) {
    const found = output.indexOf(piece, at)
    if (found < 0) return false
    at = found + piece.length
  }
  return true
}

/** Throws at the first step that fails or shows something else. `first` is the port of the first of three nodes of `npm start`. */
export async function followTutorial(first) {
  const typed = steps(readFileSync(path.join(ROOT, PAGE), 'utf8'))
  if (typed.length < 10) throw new Error(`only ${typed.length} commands were found in ${PAGE}`)
  const here = (command) =>
    command
      .replace(/localhost:(\d+)/g, (_, port) => `localhost:${Number(port) - FIRST_PORT + first}`)
      .replace(/^npx rotunda/, 'rotunda')
  const script = [
    `rotunda() { "$NODE" "$COMMAND" "$@"; }`,
    ...typed.map(({ command }, index) => `${here(command)} || exit\nprintf '%s' '${MARK}${index}${MARK}'`),
  ].join('\n')
  const folder = mkdtempSync(path.join(os.tmpdir(), 'rotunda-tutorial-'))
  const env = {
    ...process.env,
    NODE: process.execPath,
    COMMAND: path.join(ROOT, 'native', 'rotunda.cjs'),
    ROTUNDA_URL: `http://127.0.0.1:${first}`,
  }
  let output = ''
  const onText = (text) => {
    output += text
  }
  writeFileSync(path.join(folder, 'steps.sh'), script)
  const { missing } = await run('bash', ['steps.sh'], { cwd: folder, env, onText })
  rmSync(folder, { recursive: true, force: true })
  if (missing) return undefined
  for (const [index, { command, shown }] of typed.entries()) {
    const end = output.indexOf(`${MARK}${index}${MARK}`)
    const said = end < 0 ? output : output.slice(0, end)
    if (end < 0 || !agrees(said, shown))
      throw new Error(`${PAGE}: ${command}\nshould say: ${shown.join('\n')}\nsaid: ${said}`)
    output = output.slice(end + `${MARK}${index}${MARK}`.length)
  }
  return typed.length
}
