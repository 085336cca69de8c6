/**
 * A node's certificate as its files have it now. They are replaced while the node runs: by certbot (links that are set anew, one file after the other), by Kubernetes (one
 * link to a whole directory), or by hand. So they are read again now and then, which works for all of them, where watching for changes would not.
 */
import { readFile, stat } from 'node:fs/promises'
import { limits } from '../limits.js'
import type { Log } from '../ports/log.js'
import { clearInterval, setInterval } from '../real-timers.js'
import {
  type Certificate,
  type CertificateBytes,
  CertificateError,
  type CertificateFiles,
  certificateOf,
  LONGEST_PEM_BYTES,
} from './certificate.js'
import { whyUnreadable } from './text-file.js'

/** Certificate and key are written one after the other: a pair that does not fit is only told of when it stays so. */
const LOOKS_UNTIL_TOLD = 2
const DAY_MS = 24 * 3_600_000
/** The doctor warns from the same day on. */
const WARNING_DAYS = 14
const NONE = Buffer.alloc(0)

async function contentsOf(about: string, path: string): Promise<Buffer> {
  try {
    const found = await stat(path)
    if (!found.isFile()) throw new CertificateError(`${about} ${path} is not a file`)
    if (found.size > LONGEST_PEM_BYTES) throw new CertificateError(`${about} ${path} is too large for one`)
    return await readFile(path)
  } catch (error) {
    if (error instanceof CertificateError) throw error
    throw new CertificateError(`${about} ${path} ${whyUnreadable(error as NodeJS.ErrnoException)}`)
  }
}

async function read({ certificate, key, clientAuthorities }: CertificateFiles): Promise<CertificateBytes> {
  return {
    certificate: await contentsOf('the certificate file', certificate),
    key: await contentsOf('the key file', key),
    ...(clientAuthorities !== undefined && {
      clientAuthorities: await contentsOf("the file of clients' authorities", clientAuthorities),
    }),
  }
}

/** Throws CertificateError where a node could not serve with these files. */
export async function checkCertificate(files: CertificateFiles): Promise<void> {
  certificateOf(files, await read(files), Date.now())
}

export class RenewedCertificate {
  readonly #files: CertificateFiles
  readonly #log: Log
  readonly #timer: NodeJS.Timeout
  #contents: CertificateBytes
  #inForce: Certificate
  #isLooking = false
  #objection = ''
  #looksWithIt = 0
  /** By file: the days that were left when its end was last logged. */
  readonly #loggedDays = new Map<string, number>()

  private constructor(files: CertificateFiles, contents: CertificateBytes, log: Log) {
    this.#files = files
    this.#log = log
    this.#contents = contents
    this.#inForce = certificateOf(files, contents, Date.now())
    this.#warn()
    this.#timer = setInterval(() => void this.#look(), limits.certificateLookMs).unref()
  }

  /** Throws CertificateError. */
  static async load(files: CertificateFiles, log: Log): Promise<RenewedCertificate> {
    const renewed = new RenewedCertificate(files, await read(files), log)
    const { mode } = await stat(files.key)
    // A group may: on many systems there is one for all who serve with the machine's certificate.
    if (process.platform !== 'win32' && (mode & 0o004) !== 0)
      log.warn('unsafe', {
        warning: `others may read the key file ${files.key}; run: chmod 600 ${files.key}`,
      })
    return renewed
  }

  /** Others than before once the files were renewed. */
  get options(): Certificate['options'] {
    return this.#inForce.options
  }

  get endsMs(): number {
    return this.#inForce.endsMs
  }

  get clientAuthoritiesEndMs(): number | undefined {
    return this.#inForce.clientAuthoritiesEndMs
  }

  /** Looks no more. */
  stop(): void {
    clearInterval(this.#timer)
  }

  /** A disk or a network drive may take its time: the next look waits for the one before it. */
  async #look(): Promise<void> {
    this.logEnds(Date.now())
    if (this.#isLooking) return
    this.#isLooking = true
    try {
      const found = await read(this.#files)
      if (!this.#isInForce(found)) this.#take(found)
      this.#looksWithIt = 0
    } catch (error) {
      this.#object(error instanceof CertificateError ? error.message : String(error))
    } finally {
      this.#isLooking = false
    }
  }

  #isInForce(found: CertificateBytes): boolean {
    const { certificate, key, clientAuthorities } = this.#contents
    const isSame = certificate.equals(found.certificate) && key.equals(found.key)
    return isSame && Buffer.compare(clientAuthorities ?? NONE, found.clientAuthorities ?? NONE) === 0
  }

  #take(found: CertificateBytes): void {
    this.#inForce = certificateOf(this.#files, found, Date.now())
    this.#contents = found
    this.#log.info('certificate-renewed', { ends: new Date(this.endsMs).toISOString() })
    this.#warn()
  }

  #object(reason: string): void {
    this.#looksWithIt = reason === this.#objection ? this.#looksWithIt + 1 : 1
    this.#objection = reason
    if (this.#looksWithIt !== LOOKS_UNTIL_TOLD) return
    const ends = new Date(this.endsMs).toISOString()
    this.#log.warn('certificate-not-renewed', {
      reason,
      advice: `the one before it stays in force until ${ends}`,
    })
  }

  #warn(): void {
    for (const warning of this.#inForce.warnings) this.#log.warn('certificate', { warning })
    this.logEnds(Date.now())
  }

  /** Logs once a day from two weeks before an end, at the end itself, and daily after it. */
  logEnds(nowMs: number): void {
    const { certificate, clientAuthorities } = this.#files
    this.#logEnd(`the certificate in ${certificate}`, this.endsMs, nowMs)
    const { clientAuthoritiesEndMs: endMs } = this
    if (endMs !== undefined) this.#logEnd(`the last authority in ${clientAuthorities}`, endMs, nowMs)
  }

  #logEnd(what: string, endMs: number, nowMs: number): void {
    const days = Math.ceil((endMs - nowMs) / DAY_MS)
    if (this.#loggedDays.get(what) === days) return
    this.#loggedDays.set(what, days)
    const ends = new Date(endMs).toISOString()
    const advice = 'renew the file; the node needs no restart'
    if (days <= 0) this.#log.error('certificate-expired', { reason: `${what} has expired`, ends, advice })
    else if (days <= WARNING_DAYS)
      this.#log.warn('certificate-expiring', { reason: `${what} expires soon`, ends, advice })
  }
}
