/** `npm run part -- releases`: builds the releases that upgrade tests run, and prints where they are. Exit code 77: one is not in the history. */
import { buildRelease, checkoutOf } from './build.js'
import { isInHistory, MIXED, notRun } from './table.js'

for (const release of MIXED) {
  if (isInHistory(release)) {
    await buildRelease(release)
    console.log(`${release.ref}: ${checkoutOf(release)}`)
  } else {
    console.log(`${notRun(release)}. Its upgrade tests are skipped.`)
    process.exitCode = 77
  }
}
