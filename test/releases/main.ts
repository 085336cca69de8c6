/** `npm run releases`: builds the releases that upgrade tests run, and prints where they are. Exit code 77: one is not in the history. */
import { buildRelease, checkoutOf } from './build.js'
import { FIRST, isInHistory, notRun, PREVIOUS } from './table.js'

for (const release of [PREVIOUS, FIRST]) {
  if (isInHistory(release)) {
    await buildRelease(release)
    console.log(`${release.ref}: ${checkoutOf(release)}`)
  } else {
    console.log(`${notRun(release)}. Its upgrade tests are skipped.`)
    process.exitCode = 77
  }
}
