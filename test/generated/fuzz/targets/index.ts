/** All that is fuzzed in TypeScript. */
import type { Target } from '../target.js'
import { DOCUMENTS } from './documents.js'
import { FILES } from './files.js'
import { INVITATIONS } from './invitations.js'
import { LOCKS } from './locks.js'
import { MEMBERSHIP } from './membership.js'
import { NARROW_TOKENS } from './narrow-tokens.js'
import { OBJECTS } from './objects.js'
import { RECORDS } from './records.js'
import { REQUESTED } from './requests.js'
import { WATCHES } from './watches.js'
import { WIRE } from './wire.js'

export const TARGETS: readonly Target[] = [
  ...WIRE,
  ...MEMBERSHIP,
  ...RECORDS,
  ...OBJECTS,
  ...REQUESTED,
  ...NARROW_TOKENS,
  ...INVITATIONS,
  ...FILES,
  ...WATCHES,
  ...DOCUMENTS,
  ...LOCKS,
]
