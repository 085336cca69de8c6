/** Creates a fresh CA and certificates for each test. `openssl` may be OpenSSL 1.1 or LibreSSL, as on macOS. */
import { execFileSync } from 'node:child_process'
import { generateKeyPairSync } from 'node:crypto'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'

export interface Pair {
  readonly certificate: string
  readonly key: string
}

export interface Wish {
  /** Default 30. With 0 the certificate is already expired. */
  readonly days?: number
  /** Default: the authority itself. */
  readonly by?: Pair
  /** Default: an elliptic curve key. */
  readonly rsaBits?: number
  /** It may sign others. */
  readonly isAuthority?: boolean
  /** Default: the name alone. */
  readonly subject?: string
  /** Default: the addresses of test nodes. */
  readonly extensions?: string
}

const REACHED_AT = 'DNS:localhost,IP:127.0.0.1,IP:::1'
const AUTHORITY = 'basicConstraints=critical,CA:TRUE'
/** They tell CAs of one name apart. Only OpenSSL 3 adds them by itself. */
const KEY_IDS = 'subjectKeyIdentifier=hash\nauthorityKeyIdentifier=keyid'
/** What `openssl ca` needs. Its files are in the working directory. */
const CA_CONFIG = `[ca]
default_ca = own
[own]
database = issued
serial = serial
new_certs_dir = .
default_md = sha256
policy = any
[any]
commonName = optional
`

export class Certificates {
  readonly directory = mkdtempSync(join(tmpdir(), 'rotunda-certificates-'))
  readonly authority: Pair = this.#files('authority')
  #serial = 1

  /** `atEnd` receives the cleanup function. */
  constructor(atEnd: (work: () => void) => void) {
    atEnd(() => rmSync(this.directory, { recursive: true, force: true }))
    const request = this.#request('authority', '/CN=An authority for tests', AUTHORITY)
    this.openssl('x509', '-req', ...request, '-signkey', this.authority.key, '-days', '30', '-sha256')
  }

  /** Creates a certificate and key for this host. */
  make(name: string, wish: Wish = {}): Pair {
    const { days = 30, by = this.authority, isAuthority = false, rsaBits, subject = `/CN=${name}` } = wish
    const { extensions: wanted = `subjectAltName=${REACHED_AT}` } = wish
    const request = this.#request(name, subject, isAuthority ? AUTHORITY : wanted, rsaBits)
    const serial = `${++this.#serial}`.padStart(4, '0')
    if (days === 0) this.#signExpired(request, by, serial)
    else {
      const signed = ['-CA', by.certificate, '-CAkey', by.key, '-set_serial', `0x${serial}`, '-sha256']
      this.openssl('x509', '-req', ...request, ...signed, '-days', `${days}`)
    }
    return this.#files(name)
  }

  path(name: string): string {
    return join(this.directory, name)
  }

  openssl(...args: string[]): void {
    execFileSync('openssl', args, { cwd: this.directory, stdio: 'pipe' })
  }

  #files(name: string): Pair {
    return { certificate: this.path(`${name}.pem`), key: this.path(`${name}.key`) }
  }

  /** Makes a key and a request. Returns the arguments with which a command signs it. */
  #request(name: string, subject: string, extensions: string, rsaBits?: number): string[] {
    const { certificate, key } = this.#files(name)
    // LibreSSL would spell out the curve's parameters, and TLS refuses that.
    const { privateKey } =
      rsaBits === undefined
        ? generateKeyPairSync('ec', { namedCurve: 'P-256' })
        : generateKeyPairSync('rsa', { modulusLength: rsaBits })
    writeFileSync(key, privateKey.export({ type: 'pkcs8', format: 'pem' }), { mode: 0o600 })
    writeFileSync(this.path(`${name}.extensions`), `${extensions}\n${KEY_IDS}\n`)
    this.openssl('req', '-new', '-key', key, '-out', `${name}.request`, '-subj', subject)
    return ['-in', `${name}.request`, '-extfile', `${name}.extensions`, '-out', certificate]
  }

  /** LibreSSL refuses `-days 0`, and only its `ca` takes a date. */
  #signExpired(request: readonly string[], by: Pair, serial: string): void {
    for (const [name, text] of Object.entries({ 'ca.cnf': CA_CONFIG, issued: '', serial: `${serial}\n` }))
      writeFileSync(this.path(name), text)
    const now = `${new Date().toISOString().replace(/\D/g, '').slice(2, 14)}Z`
    const signed = ['-cert', by.certificate, '-keyfile', by.key, '-startdate', now, '-enddate', now]
    this.openssl('ca', '-batch', '-notext', '-preserveDN', '-config', 'ca.cnf', ...request, ...signed)
  }
}
