/**
 * Builds that do not exist, for tests of mixed clusters: future and outdated ones, and this one on a faulty host. They are made by
 * patching the modules as they load. Earlier releases are real: see test/real/releases/.
 */
import type { Patch } from '../../generated/sim/canaries/index.js'

export const BUILD_VARIABLE = 'TEST_BUILD'

const RANGES = {
  file: 'src/wire/versions.js',
  find: 'SPEAKS = { wire: { min: 20, max: 21 }, storage: { min: 1, max: 1 } }',
} as const

function speaking(wire: string, storage: string): Patch {
  return { ...RANGES, replace: `SPEAKS = { wire: { ${wire} }, storage: { ${storage} } }` }
}

export const BUILDS: Readonly<Record<string, readonly Patch[]>> = {
  /** Behind a link that drops large packets: probes pass, and values do not. */
  'small-frames': [
    {
      file: 'src/node/7-assembly/running.js',
      find: 'this.parts.counts.framesIn++;',
      replace: 'if (bytes.length > 20_000) return;',
    },
  ],
  /** On a host whose clock is a minute ahead. */
  hurried: [{ file: 'src/io/clock.js', find: 'Date.now()', replace: 'Date.now() + 60_000' }],
  /** With a storage version of its own beside the present one. */
  next: [speaking('min: 20, max: 21', 'min: 1, max: 2')],
  /** With the wire versions of a release that is too old to link with this one. */
  bygone: [speaking('min: 19, max: 19', 'min: 1, max: 1')],
  /** A future build with no wire version in common. */
  alien: [
    speaking('min: 98, max: 99', 'min: 1, max: 1'),
    { file: RANGES.file, find: "OLDEST_LINKED = '0.11.0'", replace: "OLDEST_LINKED = '9.0.0'" },
  ],
}
