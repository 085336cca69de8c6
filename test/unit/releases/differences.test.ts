import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import test from 'ava'
import { DIFFERENCES } from '../../real/releases/compatibility/differences.js'
import { ROOT } from '../../real/releases/table.js'

test('the changelog announces each listed difference that users can notice', (t) => {
  const changelog = readFileSync(join(ROOT, 'CHANGELOG.md'), 'utf8')
  const missing = Object.entries(DIFFERENCES).flatMap(([version, differences]) => {
    const [since] = changelog.split(`\n## [${version}]`)
    return differences.filter((one) => 'announced' in one && !since!.includes(one.announced))
  })
  t.deepEqual(missing, [])
})
