/** Creates a fresh CA and certificates for each test. */
import { execFileSync } from 'node:child_process'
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

export class Certificates {
  readonly directory = mkdtempSync(join(tmpdir(), 'rotunda-certificates-'))
  readonly authority: Pair = this.#files('authority')
  #serial = 1

  /** `atEnd` receives the cleanup function. */
  constructor(atEnd: (work: () => void) => void) {
    atEnd(() => rmSync(this.directory, { recursive: true, force: true }))
    this.#newKey(this.authority.key)
    const { certificate, key } = this.authority
    const subject = ['-subj', '/CN=An authority for tests', '-days', '30']
    this.openssl('req', '-x509', '-new', '-key', key, '-out', certificate, ...subject)
  }

  /** Creates a certificate and key for this host. */
  make(name: string, wish: Wish = {}): Pair {
    const { days = 30, by = this.authority, isAuthority = false, rsaBits, subject = `/CN=${name}` } = wish
    const { extensions: wanted = `subjectAltName=${REACHED_AT}` } = wish
    const pair = this.#files(name)
    this.#newKey(pair.key, rsaBits)
    const request = this.path(`${name}.request`)
    this.openssl('req', '-new', '-key', pair.key, '-out', request, '-subj', subject)
    const extensions = this.path(`${name}.extensions`)
    writeFileSync(extensions, isAuthority ? 'basicConstraints=critical,CA:TRUE\n' : `${wanted}\n`)
    const signed = ['-CA', by.certificate, '-CAkey', by.key, '-set_serial', `${++this.#serial}`]
    const told = ['-extfile', extensions, '-days', `${days}`, '-out', pair.certificate]
    this.openssl('x509', '-req', '-in', request, ...signed, ...told)
    return pair
  }

  path(name: string): string {
    return join(this.directory, name)
  }

  openssl(...args: string[]): void {
    execFileSync('openssl', args, { stdio: 'pipe' })
  }

  #files(name: string): Pair {
    return { certificate: this.path(`${name}.pem`), key: this.path(`${name}.key`) }
  }

  #newKey(path: string, rsaBits?: number): void {
    const [algorithm, option] =
      rsaBits === undefined ? ['EC', 'ec_paramgen_curve:P-256'] : ['RSA', `rsa_keygen_bits:${rsaBits}`]
    this.openssl('genpkey', '-algorithm', algorithm!, '-pkeyopt', option!, '-out', path)
  }
}
