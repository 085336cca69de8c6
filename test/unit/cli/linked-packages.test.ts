/** Package managers such as pnpm install packages as symbolic links. */
import { execFileSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, realpathSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import test from 'ava'

const CLI = new URL('../../../src/cli/', import.meta.url)

const HAS_SHELL = process.platform !== 'win32'
const READERS = [
  ['remote/credentials.js', 'useToken("/dev/stdin")'],
  ['../io/text-file.js', 'readTextFile("/dev/stdin", 99)'],
]

for (const [file, call] of [
  ['closed-pipe.js', 'isPipe(1)'],
  ['terminal.js', 'print("")'],
  ['remote/credentials.js', 'isReadableByAll(1)'],
  ...(HAS_SHELL ? READERS : []),
])
  test(`imports follow symbolic links after ${call} on a pipe`, (t) => {
    const folder = realpathSync(mkdtempSync(join(tmpdir(), 'rotunda-linked-')))
    t.teardown(() => rmSync(folder, { recursive: true }))
    mkdirSync(join(folder, 'real'))
    writeFileSync(join(folder, 'real/package.cjs'), '')
    symlinkSync(join(folder, 'real'), join(folder, 'link'), 'junction')
    const program = `await (await import(${JSON.stringify(new URL(file!, CLI))})).${call}
      process.stdout.write(import.meta.resolve('./link/package.cjs'))`
    writeFileSync(join(folder, 'main.mjs'), program)
    // The standard input that Node gives a child is a socket, which cannot be opened by name.
    const shell = HAS_SHELL ? ['sh', '-c', 'echo token | "$@"', 'sh'] : []
    const [command, ...args] = [...shell, process.execPath, join(folder, 'main.mjs')]
    t.regex(execFileSync(command!, args, { encoding: 'utf8' }), /real\/package\.cjs$/)
  })
