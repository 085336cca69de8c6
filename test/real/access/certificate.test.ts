/** Files that are given for a node's certificate and its key: those that people have, and what they are told of others. */
import { createPrivateKey } from 'node:crypto'
import { appendFileSync, chmodSync, readFileSync } from 'node:fs'
import test from 'ava'
import type { CertificateFiles } from '../../../src/io/certificate.js'
import { CertificateError, certificateOf, RenewedCertificate } from '../../../src/io/certificate.js'
import { Certificates, type Pair } from '../../support/model/certificates.js'

const DAY_MS = 86_400_000
const made = new Certificates((remove) => test.after.always(remove))
const pair = made.make('node')
const other = made.make('other')

interface Contents {
  readonly certificate: Buffer
  readonly key: Buffer
}

function bytesOf({ certificate, key }: Pair): Contents {
  return { certificate: readFileSync(certificate), key: readFileSync(key) }
}

const good = bytesOf(pair)

function taken(bytes: Partial<Contents>, nowMs = Date.now()) {
  return certificateOf({ certificate: 'C', key: 'K' }, { ...good, ...bytes }, nowMs)
}

/** The sentence with which these files are refused. */
function refused(bytes: Partial<Contents>, nowMs?: number): string {
  try {
    taken(bytes, nowMs)
  } catch (error) {
    if (error instanceof CertificateError && !error.message.includes('\n')) return error.message
    throw error
  }
  return 'it was taken'
}

/** The key as another command of openssl writes it. */
function keyBy(...args: string[]): Buffer {
  made.openssl(...args, '-out', made.path('written'))
  return readFileSync(made.path('written'))
}

test('a certificate with its key: when it ends, and nothing to object to', (t) => {
  const { chain, warnings } = taken({})
  const endsMs = Date.parse(chain[0]!.validTo)
  t.true(Math.abs(endsMs - Date.now() - 30 * DAY_MS) < DAY_MS)
  t.deepEqual(warnings, [])
})

test('files as editors of Windows leave them: line ends, byte-order marks, UTF-16', (t) => {
  const windows = (file: Buffer) => file.toString().replaceAll('\n', '\r\n')
  const marked = (file: Buffer) => Buffer.from(`\ufeff${windows(file)}`)
  const wide = (file: Buffer) => Buffer.from(`\ufeff${windows(file)}`, 'utf16le')
  for (const saved of [marked, wide])
    t.notThrows(() => taken({ certificate: saved(good.certificate), key: saved(good.key) }))
})

test('keys of all forms that openssl writes', (t) => {
  t.notThrows(() => taken({ key: keyBy('ec', '-in', pair.key) }), 'SEC1')
  const parameters = keyBy('ecparam', '-name', 'prime256v1')
  t.notThrows(
    () => taken({ key: Buffer.concat([parameters, keyBy('ec', '-in', pair.key)]) }),
    'with its curve',
  )
  t.notThrows(() => taken({ key: Buffer.concat([good.certificate, good.key]) }), 'with the certificate')
  const rsa = made.make('rsa', { rsaBits: 2048 })
  const { certificate } = bytesOf(rsa)
  t.notThrows(() => taken(bytesOf(rsa)), 'PKCS#8')
  const key = Buffer.from(createPrivateKey(bytesOf(rsa).key).export({ type: 'pkcs1', format: 'pem' }))
  t.notThrows(() => taken({ certificate, key }), 'PKCS#1')
})

test('what is no certificate, or no key', (t) => {
  t.regex(
    refused({ certificate: good.key }),
    /^the certificate file C holds a key and no certificate: --tls-cert/,
  )
  t.regex(refused({ certificate: Buffer.from('') }), /^the certificate file C holds no certificate in PEM/)
  t.regex(refused({ key: good.certificate }), /^the key file K holds no private key in PEM/)
  t.regex(
    refused({ certificate: keyBy('x509', '-in', pair.certificate, '-outform', 'DER') }),
    /^the certificate file C is binary/,
  )
  const half = Buffer.from(good.certificate.toString().replace(/\n[^\n]*\n/, '\n'))
  t.regex(refused({ certificate: half }), /^the certificate file C is damaged/)
  t.regex(
    refused({ key: Buffer.from(good.key.toString().replace(/\n[^\n]*\n/, '\n')) }),
    /^the key file K is damaged/,
  )
  t.regex(refused({ key: Buffer.alloc(1024 * 1024, 'x') }), /^the key file K is too large/)
})

test('a key with a password, in both forms', (t) => {
  const locked = ['-aes256', '-passout', 'pass:secret']
  t.regex(
    refused({ key: keyBy('pkcs8', '-topk8', '-in', pair.key, '-passout', 'pass:secret') }),
    /^the key file K is protected by a password/,
  )
  t.regex(
    refused({ key: keyBy('ec', '-in', pair.key, ...locked) }),
    /^the key file K is protected by a password/,
  )
})

test('a key that belongs to another certificate, or to a later one of the chain', (t) => {
  t.regex(refused({ key: bytesOf(other).key }), /^the key in K does not belong to the certificate in C/)
  const reversed = Buffer.concat([readFileSync(made.authority.certificate), good.certificate])
  t.regex(
    refused({ certificate: reversed }),
    /^the key in K belongs to certificate 2 in C: the node's own goes first/,
  )
})

test('a certificate whose time is over, or has not come', (t) => {
  t.regex(refused({}, Date.now() + 31 * DAY_MS), /^the certificate in C expired on \d{4}-\d\d-\d\d: renew it/)
  t.regex(
    refused({}, Date.now() - 2 * DAY_MS),
    /^the certificate in C is not valid until .* this machine's clock/,
  )
})

test('a chain that some clients cannot follow is taken, with a warning', (t) => {
  const middle = made.make('middle', { isAuthority: true })
  const below = bytesOf(made.make('below', { by: middle }))
  const [own, authority] = [below.certificate, readFileSync(made.authority.certificate)]
  const whole = Buffer.concat([own, readFileSync(middle.certificate), authority])
  t.deepEqual(taken({ ...below, certificate: whole }).warnings, [])
  t.regex(
    taken({ ...below, certificate: Buffer.concat([own, authority]) }).warnings[0]!,
    /certificate 2 in C does not belong to the CA/,
  )
})

test('a key that TLS does not take', (t) => {
  t.regex(
    refused(bytesOf(made.make('weak', { rsaBits: 512 }))),
    /^the certificate file C cannot be used for TLS \(.*key too small\)/,
  )
})

const onUnix = process.platform === 'win32' ? test.skip : test

onUnix('a key that everybody may read is told of', async (t) => {
  const said: unknown[] = []
  const quiet = () => {}
  const log = { debug: quiet, info: quiet, error: quiet, warn: (...line: unknown[]) => said.push(line) }
  const open = made.make('open')
  for (const mode of [0o600, 0o640, 0o644]) {
    chmodSync(open.key, mode)
    const renewed = await RenewedCertificate.load(open, log)
    renewed.stop()
    t.is(said.length, mode === 0o644 ? 1 : 0)
  }
  t.deepEqual(said, [
    ['unsafe', { warning: `others may read the key file ${open.key}; run: chmod 600 ${open.key}` }],
  ])
})

test('the log warns daily from two weeks before the end, and says when it has come', async (t) => {
  const events: string[] = []
  const note = (event: string) => void events.push(event)
  const renewed = await RenewedCertificate.load(made.make('ending', { days: 90 }), {
    debug: note,
    info: note,
    warn: note,
    error: note,
  })
  renewed.stop()
  const logged = [15, 13.9, 13.1, 0.1, 0, -0.5].map((days) => {
    renewed.logEnds(renewed.endsMs - days * DAY_MS)
    return events.splice(0).join()
  })
  t.deepEqual(logged, ['', 'certificate-expiring', '', 'certificate-expiring', 'certificate-expired', ''])
})

async function loaded(files: CertificateFiles) {
  const events: string[] = []
  const note = (event: string) => void events.push(event)
  const renewed = await RenewedCertificate.load(files, { debug: note, info: note, warn: note, error: note })
  renewed.stop()
  return { renewed, events }
}

test('a certificate must name the advertised host, by the rules of clients', async (t) => {
  const files = made.make('named', {
    extensions:
      'subjectAltName=DNS:*.db.example,DNS:n*.part.example,DNS:db_2,DNS:10.0.0.2,IP:10.0.0.1,IP:fe80::1',
  })
  const named = [
    'a.db.example',
    'db_1.db.example',
    'db_2',
    'A.DB.example.',
    '10.0.0.1',
    'fe80:0::1',
    'fe80::1%eth0',
  ]
  for (const host of [
    ...named,
    'db.example',
    'a.b.db.example',
    'n1.part.example',
    '10.0.0.2',
    '::1',
    'named',
  ]) {
    const events: string[] = []
    const note = (event: string) => void events.push(event)
    const renewed = await RenewedCertificate.load(
      files,
      { debug: note, info: note, warn: note, error: note },
      host,
    )
    renewed.stop()
    t.deepEqual(
      [renewed.lacksHost, events],
      named.includes(host) ? [undefined, []] : [host, ['certificate']],
      host,
    )
  }
})

test('a Common Name names no host', async (t) => {
  const log = { debug() {}, info() {}, warn() {}, error() {} }
  for (const [at, extensions] of ['basicConstraints=CA:FALSE', 'subjectAltName=IP:10.0.0.1'].entries()) {
    const files = made.make(`common-${at}`, { subject: '/CN=db.example', extensions })
    const renewed = await RenewedCertificate.load(files, log, 'db.example')
    renewed.stop()
    t.is(renewed.lacksHost, 'db.example', extensions)
  }
})

test('a certificate for one day is logged as expiring only in its last six hours', async (t) => {
  const { renewed, events } = await loaded(made.make('short', { days: 1 }))
  renewed.logEnds(renewed.endsMs - 0.26 * DAY_MS)
  t.deepEqual(events, [])
  renewed.logEnds(renewed.endsMs - 0.24 * DAY_MS)
  t.deepEqual(events, ['certificate-expiring'])
})

test('an intermediate certificate or one of several CAs counts if it expires first', async (t) => {
  const by = made.make('early', { days: 2, isAuthority: true })
  const own = made.make('late', { by })
  const clientAuthorities = made.make('expired', { days: 0, isAuthority: true }).certificate
  for (const file of [own.certificate, clientAuthorities])
    for (const { certificate } of [by, made.authority]) appendFileSync(file, readFileSync(certificate))
  const { renewed } = await loaded({ ...own, clientAuthorities })
  for (const endsMs of [renewed.endsMs, renewed.clientAuthoritiesEndMs!])
    t.is(Math.round((endsMs - Date.now()) / DAY_MS), 2)
})
