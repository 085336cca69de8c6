import { execSync } from 'node:child_process'
import { createHash } from 'node:crypto'
import { chmodSync, mkdirSync, rmSync, statSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import test from 'ava'
import { ensureSecret, findSecret, readSecret, SecretError, userSecretPath } from '../../../src/io/secret.js'
import { scratchFolder } from '../../support/scratch.js'

const root = scratchFolder()

const onPosix = process.platform === 'win32' ? test.skip : test
let files = 0

function secretFile(content: string | Uint8Array, mode = 0o600): string {
  const path = join(root, `secret-${files++}`)
  writeFileSync(path, content)
  chmodSync(path, mode)
  return path
}

function freshDirectory(): string {
  const path = join(root, `directory-${files++}`)
  mkdirSync(path)
  return path
}

const first = 'first-key-of-at-least-24-bytes'
const second = 'second-key-of-at-least-24-bytes'

test('a file holds one key a line; blank lines, spaces and Windows line ends do not matter', (t) => {
  t.deepEqual(readSecret(secretFile(`${first}\r\n\n  ${second}  \n`)).keys, [first, second])
})

test('a file holds the same keys however an editor saved it; what is no Unicode is refused', (t) => {
  const lines = `\uFEFF${first}ä\r\n${second}\r\n`
  for (const bytes of [
    Buffer.from(lines),
    Buffer.from(lines, 'utf16le'),
    Buffer.from(lines, 'utf16le').swap16(),
    Buffer.from(`${first}ä\r${second}`),
  ])
    t.deepEqual(readSecret(secretFile(bytes)).keys, [`${first}ä`, second])
  t.throws(() => readSecret(secretFile(Buffer.from(`${first}ä`, 'latin1'))), {
    instanceOf: SecretError,
    message: /^the secret file .* is not in UTF-8, .* node -p /,
  })
})

test('a file without keys, with too many, with a short one, or that is none is refused in one sentence', (t) => {
  const refused = (path: string, about: RegExp) => {
    const error = t.throws(() => readSecret(path), { instanceOf: SecretError, message: about })
    t.false(error.message.includes('\n'))
  }
  refused(secretFile('\n \n'), /holds no key/)
  refused(secretFile(Array.from({ length: 9 }, (_, i) => `${first}${i}`).join('\n')), /holds 9 keys/)
  refused(secretFile('fifteen-bytes-1\n'), /shorter than 16 bytes/)
  refused(secretFile('x'.repeat(16 * 1024 + 1)), /too large/)
  refused(join(root, 'absent'), /does not exist/)
  refused(freshDirectory(), /is not a file/)
})

test('no sentence about a file names a key', (t) => {
  const error = t.throws(() => readSecret(secretFile(`${first}\nshort\n`)))
  t.false(error.message.includes(first))
})

test('a short key works, with a warning', (t) => {
  const secret = readSecret(secretFile('only-sixteen-byte\n'))
  t.is(secret.warnings.length, 1)
  t.regex(secret.warnings[0]!, /short enough to be guessed/)
  t.deepEqual(readSecret(secretFile(first)).warnings, [])
})

onPosix('a file that others may read works with a warning; one that others may write to is refused', (t) => {
  t.regex(readSecret(secretFile(first, 0o644)).warnings[0]!, /others may read .* chmod 600/)
  t.deepEqual(readSecret(secretFile(first, 0o440)).warnings, [])
  t.throws(() => readSecret(secretFile(first, 0o620)), { message: /others may write .* chmod 600/ })
  t.throws(() => readSecret(secretFile(first, 0o602)), { message: /others may write/ })
})

test("the operator's file goes before the directory's, and the directory's before this user's", (t) => {
  const dataDirectory = freshDirectory()
  const env = { XDG_CONFIG_HOME: freshDirectory(), APPDATA: freshDirectory() }
  const file = secretFile(first)
  t.deepEqual(findSecret({ file, dataDirectory, loopbackOnly: false }, env).keys, [first])
  writeFileSync(join(dataDirectory, 'secret'), second, { mode: 0o600 })
  t.deepEqual(findSecret({ file, dataDirectory, loopbackOnly: false }, env).keys, [first])
  t.deepEqual(findSecret({ file: undefined, dataDirectory, loopbackOnly: false }, env).keys, [second])
})

test('on loopback all nodes of a user share a secret made on first use, and keep a copy', (t) => {
  const env = { XDG_CONFIG_HOME: freshDirectory(), APPDATA: freshDirectory() }
  const [a, b] = [freshDirectory(), freshDirectory()]
  const one = findSecret({ file: undefined, dataDirectory: a, loopbackOnly: true }, env)
  const two = findSecret({ file: undefined, dataDirectory: b, loopbackOnly: true }, env)
  t.deepEqual(one.keys, two.keys)
  t.deepEqual([one.isNew, two.isNew], [true, undefined])
  t.true(Buffer.byteLength(one.keys[0]!) >= 32)
  t.deepEqual(readSecret(join(a, 'secret')).keys, one.keys)
  t.deepEqual(readSecret(userSecretPath(env)!).keys, one.keys)
})

test('another user (another configuration directory) has another secret', (t) => {
  const secrets = [0, 1].map(() => {
    const env = { XDG_CONFIG_HOME: freshDirectory(), APPDATA: freshDirectory() }
    return findSecret({ file: undefined, dataDirectory: freshDirectory(), loopbackOnly: true }, env).keys[0]
  })
  t.not(secrets[0], secrets[1])
})

test('off loopback nothing is made up', (t) => {
  const dataDirectory = freshDirectory()
  t.throws(() => findSecret({ file: undefined, dataDirectory, loopbackOnly: false }), {
    message: /--secret-file/,
  })
  t.throws(() => readSecret(join(dataDirectory, 'secret')), { message: /does not exist/ })
})

onPosix('made secrets are 0600 in a 0700 directory', (t) => {
  const env = { XDG_CONFIG_HOME: freshDirectory() }
  const dataDirectory = freshDirectory()
  findSecret({ file: undefined, dataDirectory, loopbackOnly: true }, env)
  t.is(statSync(join(dataDirectory, 'secret')).mode & 0o777, 0o600)
  t.is(statSync(join(env.XDG_CONFIG_HOME, 'rotunda', 'secret')).mode & 0o777, 0o600)
  t.is(statSync(join(env.XDG_CONFIG_HOME, 'rotunda')).mode & 0o777, 0o700)
})

test('making a secret where there is one keeps it', (t) => {
  const path = secretFile(first)
  t.is(ensureSecret(path), path)
  t.deepEqual(readSecret(path).keys, [first])
})

onPosix('with no place for a secret of this user the node makes one of its own, and says so', (t) => {
  const dataDirectory = freshDirectory()
  const previous = process.env.TMPDIR
  process.env.TMPDIR = '/dev/null'
  try {
    const place = { file: undefined, dataDirectory, loopbackOnly: true }
    const made = findSecret(place, { HOME: '/dev/null' })
    t.regex(made.warnings.join(), /start others with --secret-file .*secret$/)
    const { isNew, ...kept } = made
    t.true(isNew)
    t.deepEqual(findSecret(place, { HOME: '/dev/null' }), { ...kept, warnings: [] })
  } finally {
    if (previous === undefined) delete process.env.TMPDIR
    else process.env.TMPDIR = previous
  }
})

onPosix(
  'without a writable configuration directory the secret lives in a private directory of the temporary one',
  (t) => {
    const temporary = freshDirectory()
    const previous = process.env.TMPDIR
    process.env.TMPDIR = temporary
    try {
      const path = userSecretPath({ XDG_CONFIG_HOME: '/dev/null/nowhere' })!
      t.true(path.startsWith(temporary))
      t.is(statSync(join(path, '..')).mode & 0o777, 0o700)
      rmSync(join(path, '..'), { recursive: true })
      symlinkSync(freshDirectory(), join(path, '..'))
      t.throws(() => userSecretPath({ XDG_CONFIG_HOME: '/dev/null/nowhere' }), { instanceOf: SecretError })
    } finally {
      if (previous === undefined) delete process.env.TMPDIR
      else process.env.TMPDIR = previous
    }
  },
)

const randomLooking = (seed: number) => createHash('sha256').update(`${seed}`).digest()

test('random bytes that begin like UTF-16 are not read as that, and text in any script is', (t) => {
  for (let seed = 0; seed < 50; seed++)
    for (const mark of [Buffer.of(0xff, 0xfe), Buffer.of(0xfe, 0xff)])
      t.throws(() => readSecret(secretFile(Buffer.concat([mark, randomLooking(seed)]))), {
        message: /node -p/,
      })
  for (const key of ['очень длинный общий ключ', '这是一个很长的集群密钥', '아주 긴 클러스터 비밀 열쇠'])
    t.deepEqual(readSecret(secretFile(Buffer.from(`\ufeff${key}`, 'utf16le'))).keys, [key])
})

const utf16 = (text: string) => Buffer.from(text, 'utf16le')

/** What release 0.10.0 reads from these files. Another key would split a cluster during its upgrade. */
const KEPT_KEYS: Record<string, readonly [file: Buffer, keys: readonly string[]]> = {
  'two marks of UTF-8': [Buffer.from(`\ufeff\ufeff${first}`), [first]],
  'a mark within a key': [utf16(`\ufeff${first}\ufeffx`), [`${first}\ufeffx`]],
  'a surrogate pair in big-endian UTF-16': [utf16(`\ufeff${first}😀`).swap16(), [`${first}😀`]],
  'a decomposed letter': [Buffer.from(`${first}a\u0308`), [`${first}a\u0308`]],
  'noncharacters and a zero': [utf16(`\ufeff${first}\0\ufffe\uffff`), [`${first}\0\ufffe\uffff`]],
  'a lone CR in UTF-16': [utf16(`\ufeff${first}\r${second}`), [first, second]],
  'a lone CR beside U+FFFD': [Buffer.from(`${first}\ufffd\r${second}`), [`${first}\ufffd`, second]],
  'a lone CR in a converted file': [Buffer.from(`\n${first}\ufffd\rx`), [`${first}\ufffd\rx`]],
  'a mark before a converted file': [Buffer.from(`\ufeff\r\n${first}\ufffd\rx`), [`${first}\ufffd\rx`]],
  'two marks before an empty line': [
    utf16(`\ufeff\ufeff\n${first}\ufffd\r${second}`),
    [`${first}\ufffd`, second],
  ],
}

for (const [name, [file, keys]] of Object.entries(KEPT_KEYS))
  test(`a secret file keeps its keys: ${name}`, (t) => t.deepEqual(readSecret(secretFile(file)).keys, keys))

test('a secret file with invalid Unicode is refused, not read with replacement characters', (t) => {
  const endingIn = (...bytes: number[]) => Buffer.concat([Buffer.from(first), Buffer.from(bytes)])
  for (const [file, message] of [
    [endingIn(0xc3), /node -p/],
    [endingIn(0xc0, 0xaf), /node -p/],
    [endingIn(0xed, 0xa0, 0x80), /node -p/],
    [utf16(`\ufeff${first}\ud83d`), /not valid UTF-16/],
    [utf16(`\ufeff${first}\ude00x`).swap16(), /not valid UTF-16/],
    [utf16(`\ufeff${first}`).subarray(0, -1), /not valid UTF-16/],
    [utf16(first), /without a byte-order mark/],
    [utf16(`\ufeff\0${[...first].join('\0')}\0`), /UTF-32/],
  ] as const)
    t.throws(() => readSecret(secretFile(file)), { instanceOf: SecretError, message })
})

onPosix('the command that is named for random bytes keeps the key that the first release read', (t) => {
  const bytes = Buffer.concat([Buffer.of(0xff, 0xfe), randomLooking(1), Buffer.from('\rend')])
  const path = join(root, "Ann's secret")
  writeFileSync(path, bytes, { mode: 0o600 })
  execSync(t.throws(() => readSecret(path)).message.split('--secret-file: ')[1]!)
  const { keys, warnings } = readSecret(`${path}.txt`)
  t.deepEqual([keys, warnings], [[bytes.toString('utf8')], []])
})
