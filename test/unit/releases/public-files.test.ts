import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import test from 'ava'
import { publicFiles } from '../../real/releases/compatibility/public-files.js'
import { ROOT } from '../../real/releases/table.js'
import { scratchFolder } from '../../support/scratch.js'

test('the next release will find the public tests of this one', (t) => {
  const files = publicFiles(ROOT)
  t.true(files.includes('real/cluster/commands/cli'))
  t.false(files.includes('real/cluster/replication/handoff'))
})

test('publicFiles throws if the tests have moved', (t) => {
  const checkout = scratchFolder(t)
  mkdirSync(join(checkout, 'test'))
  t.throws(() => publicFiles(checkout), { message: /No test file .* matches .*client/ })
})
