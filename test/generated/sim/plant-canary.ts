/** Loaded into a process before anything else: the known bug that its environment names is put into the code. */
import { canaryNamed } from './canaries/index.js'
import { plant } from './canary-hooks.js'

export const CANARY_VARIABLE = 'PLANTED_CANARY'

const name = process.env[CANARY_VARIABLE]
if (name !== undefined) plant(canaryNamed(name).patches)
