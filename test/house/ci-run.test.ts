/** The verdict of .ci/run on checks that did not run. A copy of the script runs one part, with a fake npm. */
import { spawnSync } from 'node:child_process'
import { cpSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import test, { type ExecutionContext } from 'ava'
import { scratchFolder } from '../support/scratch.js'
import { ROOT } from './repository.js'

const onLinux = process.platform === 'linux' ? test : test.skip

/** The exit code and the last line of a run whose part `start` prints `says`, and then runs `end`. */
function verdict(t: ExecutionContext, strict: boolean, says: string, end = 'exit 0', more = {}) {
  const folder = scratchFolder(t)
  cpSync(path.join(ROOT, '.ci'), path.join(folder, '.ci'), { recursive: true })
  const npm = `#!/bin/sh\n[ "$5" = start ] || exit 0\nprintf '%s\\n' "$SAYS"\n${end}\n`
  writeFileSync(path.join(folder, 'npm'), npm, { mode: 0o755 })
  const env = { PATH: `${folder}:/usr/bin:/bin`, SAYS: says, STRICT: strict ? '1' : '', ...more }
  const { status, stdout } = spawnSync('bash', ['.ci/run', 'start'], { cwd: folder, env, encoding: 'utf8' })
  return [status, stdout.trim().split(', ').at(-1)]
}

for (const [what, says, code] of [
  ['a part that exits with 77', 'not run: the audit', 77],
  ['a part that exits with 77 and says nothing', '', 77],
  ['a step that a passing part leaves out', 'not run: the page of the shop', 0],
  ['a test that ava skips', '  - [skip] chart › it renders', 0],
  ["a test that Node's runner skips", '﹣ the client in Python (3.1ms) # not run: no pip', 0],
  ['a fault that the chaos suite leaves out', 'faults not run: power-cut (no loop device)', 0],
] as const) {
  onLinux(`${what} fails only a strict run`, (t) => {
    t.deepEqual(verdict(t, false, says, `exit ${code}`), [0, '0 failed'])
    t.deepEqual(verdict(t, true, says, `exit ${code}`), [1, '1 failed'])
  })
}

onLinux('a part that hangs is killed with its children, and fails', (t) => {
  t.deepEqual(verdict(t, false, '', 'sleep 3600; exit 0', { PART_SECONDS: '5' }), [1, '1 failed'])
})

onLinux('a strict run passes if only tests for Windows are left out', (t) => {
  const says =
    '  ✔ what is not run: it is named\nfaults not run: none\n  - [skip] a .cmd file (needs Windows)'
  t.deepEqual(verdict(t, true, says), [0, '0 failed'])
})
