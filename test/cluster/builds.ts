/** Other builds of Rotunda for tests of mixed clusters: this one, with the versions that it speaks exchanged while its modules are loaded. */
import type { Patch } from '../sim/canaries/index.js'

export const BUILD_VARIABLE = 'TEST_BUILD'

const RANGES = {
  file: 'src/wire/versions.js',
  find: 'SPEAKS = { wire: { min: 1, max: 11 }, storage: { min: 1, max: 1 } }',
} as const

function speaking(wire: string, storage: string): Patch {
  return { ...RANGES, replace: `SPEAKS = { wire: { ${wire} }, storage: { ${storage} } }` }
}

/** Before wire version 4. */
const BEFORE_REPLACING = {
  file: 'src/wire/messages.js',
  find: 'if (flags > 127)',
  replace: 'if (flags > 15)',
}

/** Before wire version 5: contexts are version vectors, and a longer token seems to name an unknown node. */
const BEFORE_FINGERPRINTS = [
  {
    file: 'src/server/sealed-token.js',
    find: "const isNamed = purpose === 'context' &&",
    replace: 'const isNamed = false &&',
  },
  {
    file: 'src/node/requests/coordinator.js',
    find: 'context: message.blind ? undefined : message.context,',
    replace:
      "context: message.blind ? undefined : message.context[0] === 2 ? Buffer.from('no clock') : message.context,",
  },
]

/** Before links were encrypted: it dials in the clear, offers no TLS, and takes TLS for malformed HTTP. */
const BEFORE_ENCRYPTION = [
  { file: 'src/io/network/ws-network.js', find: "this.#options.links !== 'clear'", replace: 'false' },
  { file: 'src/io/network/peer-server.js', find: 'begun[0] === TLS_HANDSHAKE', replace: 'false' },
]

export const BUILDS: Readonly<Record<string, readonly Patch[]>> = {
  /** Before wire version 2: it drops a peer that sends later messages or flags. */
  old: [
    speaking('min: 1, max: 1', 'min: 1, max: 1'),
    {
      file: 'src/wire/messages.js',
      find: 'if (codec === undefined)',
      replace: 'if (codec === undefined || (number > 26 && number < 32))',
    },
    BEFORE_REPLACING,
    ...BEFORE_FINGERPRINTS,
    ...BEFORE_ENCRYPTION,
  ],
  /** Before wire version 3: it is asked at its own address, and refuses requests that name a member. */
  unnamed: [
    speaking('min: 1, max: 2', 'min: 1, max: 1'),
    {
      file: 'src/wire/messages.js',
      find: 'if (codec === undefined)',
      replace: 'if (codec === undefined || number === 30 || number === 31 || number >= 56)',
    },
    BEFORE_REPLACING,
    ...BEFORE_FINGERPRINTS,
    { file: 'src/server/http/routes/backup.js', find: 'member: MEMBER,\n        of:', replace: 'of:' },
    {
      file: 'src/server/http/routes/backup.js',
      find: 'member: MEMBER,\n        history:',
      replace: 'history:',
    },
    {
      file: 'src/server/http/routes/cluster.js',
      find: '{ member: MEMBER, timeout: TIMEOUT }',
      replace: '{}',
    },
    { file: 'src/server/http/route.js', find: "['Rotunda-Member', member]", replace: '[]' },
  ],
  /** Before members reported their health. */
  unconditioned: [{ file: 'src/node/views.js', find: 'return condition();', replace: 'return undefined;' }],
  /** Behind a link that drops large packets: probes pass, and values do not. */
  'small-frames': [
    {
      file: 'src/node/running.js',
      find: 'this.counts.framesIn++;',
      replace: 'if (bytes.length > 20_000) return;',
    },
  ],
  /** On a host whose clock is a minute ahead. */
  hurried: [{ file: 'src/io/clock.js', find: 'Date.now()', replace: 'Date.now() + 60_000' }],
  /** With a storage version of its own beside the present one. */
  next: [speaking('min: 1, max: 11', 'min: 1, max: 2')],
  /** A future build with no wire version in common. */
  alien: [speaking('min: 12, max: 13', 'min: 1, max: 1')],
}
