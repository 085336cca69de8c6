/** `tls: auto`: the certificates that a node issues from the cluster's CA. */
import { X509Certificate } from 'node:crypto'
import { copyFileSync, readFileSync, writeFileSync } from 'node:fs'
import { networkInterfaces } from 'node:os'
import { setTimeout as sleep } from 'node:timers/promises'
import test, { type ExecutionContext } from 'ava'
import { limits } from '../../../src/common/limits.js'
import { certificateOf, EVERY_ADDRESS, RenewedCertificate, whyNoSigner } from '../../../src/io/certificate.js'
import { keyPem, newAuthority, newKey } from '../../../src/io/x509.js'
import { Certificates, type Pair } from '../../support/model/certificates.js'

const DAY_MS = 86_400_000
const YEAR_MS = 365 * DAY_MS
const HOSTS = ['10.0.0.1', 'db.example.', '2001:db8::7', '::ffff:10.0.0.2', '1:2:3:4:5:6:7:8']
const made = new Certificates((remove) => test.after.always(remove))
Object.assign(limits, { certificateReloadMs: 5 })

function ownCa(name: string, lifeMs = 10 * YEAR_MS): Pair {
  const [key, files] = [newKey(), { certificate: made.path(`${name}.pem`), key: made.path(`${name}.key`) }]
  const validity = { fromMs: Date.now() - YEAR_MS, untilMs: Date.now() + lifeMs }
  writeFileSync(files.certificate, String(newAuthority(key, validity)))
  writeFileSync(files.key, keyPem(key), { mode: 0o600 })
  return files
}

function issued(ca: Pair, nowMs = Date.now(), issuesFor = HOSTS) {
  const bytes = { certificate: readFileSync(ca.certificate), key: readFileSync(ca.key) }
  return certificateOf({ ...ca, issuesFor }, bytes, nowMs)
}

function verify(ca: Pair, chain: string, ...flags: string[]): void {
  const file = made.path('issued.pem')
  writeFileSync(file, chain)
  made.openssl(
    'verify',
    '-purpose',
    'sslserver',
    ...flags,
    '-CAfile',
    ca.certificate,
    '-untrusted',
    file,
    file,
  )
}

async function running(t: ExecutionContext, ca: Pair) {
  const events: string[] = []
  const note = (event: string) => void events.push(event)
  const log = { debug: note, info: note, warn: note, error: note }
  const renewed = await RenewedCertificate.load({ ...ca, issuesFor: HOSTS }, log, HOSTS[0])
  t.teardown(() => renewed.stop())
  const next = async (event: string) => {
    events.length = 0
    while (!events.includes(event)) await sleep(5)
  }
  return { renewed, events, next, shown: () => new X509Certificate(renewed.options.cert as string) }
}

function setClock(t: ExecutionContext, aheadMs: number): void {
  const { now } = Date
  Date.now = () => now() + aheadMs
  t.teardown(() => Object.assign(Date, { now }))
}

test.serial('an issued certificate passes a strict check, and names every host', (t) => {
  const ca = ownCa('strict', 40 * YEAR_MS)
  const { options, chain } = issued(ca, Date.now(), [...HOSTS, EVERY_ADDRESS])
  verify(ca, options.cert as string, '-x509_strict')
  const ofMachine = Object.values(networkInterfaces()).flatMap((each) => each!.filter((one) => !one.scopeid))
  for (const address of [HOSTS[0]!, ...HOSTS.slice(2), '::1', ...ofMachine.map((one) => one.address)])
    t.truthy(chain[0]!.checkIP(address), address)
  for (const name of ['db.example', 'localhost']) t.truthy(chain[0]!.checkHost(name), name)
  t.false(chain[0]!.ca)
  t.true(Date.parse(chain[0]!.validTo) - Date.parse(chain[0]!.validFrom) <= 825 * DAY_MS)
})

test.serial('a CA of openssl signs too: RSA, and an intermediate one', (t) => {
  const intermediate = made.make('rsa', { isAuthority: true, rsaBits: 2048, subject: '/O=Shop/CN=Its CA' })
  for (const ca of [made.authority, intermediate])
    t.notThrows(() => verify(made.authority, issued(ca).options.cert as string))
})

/** A CA of openssl. Its file also has the CAs above it. */
function caBelow(above: Pair | undefined, name: string, constraints?: string): Pair {
  const files = { certificate: made.path(`${name}.pem`), key: made.path(`${name}.key`) }
  made.openssl(
    ...'req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc -days 30'.split(' '),
    ...['-subj', `/CN=${name}`, '-keyout', files.key, '-out', files.certificate],
    ...(above ? ['-CA', above.certificate, '-CAkey', above.key] : []),
    ...(constraints ? ['-addext', `nameConstraints=critical,${constraints}`] : []),
  )
  if (above) writeFileSync(files.certificate, readFileSync(above.certificate), { flag: 'a' })
  return files
}

test.serial(
  'an issued certificate comes with all intermediates, and keeps to their name constraints',
  (t) => {
    const root = caBelow(undefined, 'top')
    const limited = 'permitted;DNS:example,permitted;IP:10.0.0.0/255.255.255.0,excluded;DNS:no.example'
    const ca = caBelow(caBelow(root, 'policy', limited), 'issuing')
    const { options, chain } = issued(ca, Date.now(), [...HOSTS, 'a.no.example', 'anexample'])
    verify(root, options.cert as string)
    t.is(chain[0]!.subjectAltName, 'IP Address:10.0.0.1, DNS:db.example')
    t.throws(() => issued(ca, Date.now(), ['10.0.1.1']), { message: /do not permit 10\.0\.1\.1/ })
    const pem = readFileSync(ca.certificate, 'utf8')
    t.is(whyNoSigner(pem, ['10.0.0.9', 'DB.example.']), undefined)
    t.regex(whyNoSigner(pem.replaceAll('-\n-', '--'), ['10.0.0.9', '127.0.0.1'])!, /do not permit 127/)
  },
)

test.serial('files that cannot sign are refused by name', (t) => {
  const ca = ownCa('refused')
  t.throws(() => issued({ ...ca, key: made.authority.key }), { message: /belongs to no CA in/ })
  t.throws(() => issued(made.make('leaf')), { message: /may not sign others/ })
  t.throws(() => issued(ca, Date.now() + 11 * YEAR_MS), { message: /the CA in .* expired on .* clock/ })
})

test.serial('clients accept a certificate that was issued by a clock which is months wrong', (t) => {
  const ca = ownCa('clocks')
  for (const wrongMs of [-300 * DAY_MS, 300 * DAY_MS])
    t.notThrows(() => verify(ca, issued(ca, Date.now() + wrongMs).options.cert as string))
})

test.serial('a running node renews its certificate with age, and after its clock was set', async (t) => {
  const { next, shown, events } = await running(t, ownCa('aging'))
  await sleep(30)
  t.deepEqual(events, [])
  for (const stepMs of [31 * DAY_MS, 5 * YEAR_MS, -50 * YEAR_MS]) {
    setClock(t, stepMs)
    await next('certificate-renewed')
    t.true(Math.abs(Date.parse(shown().validTo) - YEAR_MS - Date.now()) < DAY_MS)
  }
})

test.serial('a running node changes its CA with the key, and keeps its certificate meanwhile', async (t) => {
  const [ca, successor] = [ownCa('old'), ownCa('successor')]
  const [before, after] = [ca, successor].map((one) => new X509Certificate(readFileSync(one.certificate)))
  const { next, shown } = await running(t, ca)
  copyFileSync(successor.key, ca.key)
  await next('certificate-not-renewed')
  t.true(shown().checkIssued(before!))
  writeFileSync(ca.certificate, `${before}${after}`)
  await next('certificate-renewed')
  t.true(shown().checkIssued(after!))
})

test.serial("the CA's end is what counts, and is announced 90 days ahead", async (t) => {
  const { renewed, events } = await running(t, ownCa('ending', 3 * YEAR_MS))
  t.is(Math.round((renewed.endsMs - Date.now()) / DAY_MS), 3 * 365)
  t.is(renewed.warningMs, 90 * DAY_MS)
  t.deepEqual(events, [])
  t.deepEqual((await running(t, ownCa('late', 89 * DAY_MS))).events, ['certificate-expiring'])
})
