/**
 * An install from a git URL. npm clones the repository into its cache, installs what is needed to build it, runs `prepare` there, and
 * packs what it then finds. So the clone is made into the same package that `npm run pack` makes.
 */
import { mkdtempSync, readdirSync, renameSync, rmSync } from 'node:fs'
import path from 'node:path'
import { ROOT } from '../prepare/run.mjs'
import { stage } from './stage.mjs'

/** Stages the package over the clone. The manifest's `files` excludes the rest of the clone. */
export function becomePackage() {
  const folder = mkdtempSync(path.join(ROOT, 'package-'))
  // Every machine builds its own binaries. A lock file would record this one's platform, and npm would refuse the others.
  stage(folder, { anyPlatform: true })
  for (const entry of readdirSync(folder)) {
    rmSync(path.join(ROOT, entry), { recursive: true, force: true })
    renameSync(path.join(folder, entry), path.join(ROOT, entry))
  }
}
