/** Where the package's files are. Compiled, this file is in dist/src/common, and never a part of the bundle. */
import { fileURLToPath } from 'node:url'

/** The `rotunda` command. */
export const LAUNCHER = fileURLToPath(new URL('../../../native/rotunda.cjs', import.meta.url))

/** The systemd unit that `rotunda init` installs. */
export const UNIT_FILE = new URL('../../../examples/deployment/rotunda.service', import.meta.url)

export const DASHBOARD_FOLDER = new URL('../dashboard/', import.meta.url)

/** Made by native/prepare/bundle.mjs. */
export const BUNDLE_FOLDER = new URL('../bundle/', import.meta.url)
