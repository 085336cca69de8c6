/** A host's files in a rotation: what it needs of them, how the new keys are made, and how they replace the old ones. */
import { createPrivateKey } from 'node:crypto'
import { once } from 'node:events'
import { accessSync, constants, existsSync, readFileSync, realpathSync, statSync } from 'node:fs'
import { hostname } from 'node:os'
import { dirname, join } from 'node:path'
import { duplexPair } from 'node:stream'
import { connect, createServer } from 'node:tls'
import { parseEnv } from 'node:util'
import { hasData } from '../../../assembly/data-directory.js'
import { readRotation, rotationPath } from '../../../assembly/rotation-file.js'
import { limits } from '../../../common/limits.js'
import { UsageError } from '../../../config/errors.js'
import { nodeConfig } from '../../../config/node-config.js'
import type { Invocation, SettingKey } from '../../../config/settings.js'
import { type CertificateFiles, certificateOf } from '../../../io/certificate.js'
import { writeDurablyNow } from '../../../io/durable-file.js'
import { readSecret } from '../../../io/secret.js'
import { keyPem, newAuthority, newKey } from '../../../io/x509.js'
import type { Rotation } from '../../../server/rotation.js'
import { useCaText } from '../../remote/credentials.js'
import { randomText } from './host-files.js'
import { SYSTEM_DATA } from './host-settings.js'

const BY_HAND = 'docs/reference/manual-rotation.md'

export class RotationFiles {
  readonly name: string
  readonly #data: string
  readonly #secretFile: string
  readonly #tls: CertificateFiles

  /** Takes the paths that a start of the node would. Throws UsageError unless this user can rotate them. */
  constructor({ settings: { config, ca }, resolveAgain }: Invocation) {
    if (config === undefined)
      throw new UsageError('rotate runs on a member: give it, as root, --config /etc/rotunda/config.json')
    const { given } = resolveAgain('start', ['--config', config])
    const ofUnit = Object.entries(unitSettings(config)).filter(([key]) => !given.has(key as SettingKey))
    const flags = ofUnit.flatMap(([key, value]) => [`--${key}`, value])
    const { name, dataDirectory, secretFile, tls } = nodeConfig(
      resolveAgain('start', ['--config', config, ...flags]),
    )
    if (tls?.issuesFor === undefined)
      throw new UsageError(`rotate needs "tls": "auto". Replace the keys of this cluster by hand: ${BY_HAND}`)
    if (!hasData(dataDirectory))
      throw new UsageError(
        `no node has run in ${dataDirectory}: start it, or name its directory in ROTUNDA_DATA`,
      )
    const isCaFile = (path?: string) =>
      path !== undefined && realpathSync(path) === realpathSync(tls.certificate)
    if (isCaFile(tls.clientAuthorities))
      throw new UsageError(
        `a new ${tls.certificate} would lock out the clients' certificates: first give tlsClientCa a file of its own, and restart the node`,
      )
    if (!isCaFile(ca))
      throw new UsageError(`this host's commands would not trust the new CA: set "ca" to ${tls.certificate}`)
    this.name = name
    this.#data = dataDirectory
    this.#secretFile = secretFile ?? join(dataDirectory, 'secret')
    this.#tls = tls
    for (const path of [this.#secretFile, tls.certificate, tls.key])
      accessSync(dirname(realpathSync(path)), constants.W_OK)
  }

  get secrets(): readonly string[] {
    return readSecret(this.#secretFile).keys
  }

  get ca(): string {
    return readFileSync(this.#tls.certificate, 'utf8')
  }

  rotation(): Promise<Rotation | undefined> {
    return readRotation(rotationPath(this.#data))
  }

  /** Writes nothing. Throws UsageError if clients of the old CA would refuse the new certificates. */
  async newRotation(): Promise<Rotation> {
    const tls = { ...this.#tls, clientAuthorities: undefined }
    const old = { certificate: Buffer.from(this.ca), key: readFileSync(tls.key) }
    const { chain, issuer } = certificateOf(tls, old, Date.now())
    const signer = { certificate: issuer!.signer, key: createPrivateKey(old.key) }
    const key = newKey()
    const validity = {
      fromMs: Date.now() - limits.issuedValidityMs,
      untilMs: Date.now() + limits.authorityLifeMs,
    }
    const [ca, caKey] = [String(newAuthority(key, validity)), keyPem(key)]
    const bridge = [newAuthority(key, validity, undefined, signer), ...chain.slice(1)].join('')
    const fresh = { certificate: Buffer.from(ca), key: Buffer.from(caKey), bridge }
    const [near, far] = duplexPair()
    createServer(certificateOf(tls, fresh, Date.now()).options).emit('connection', far)
    const trust = { ca: this.ca, allowPartialTrustChain: true, rejectUnauthorized: true }
    const client = connect({
      socket: near,
      host: 'localhost',
      checkServerIdentity: () => undefined,
      ...trust,
    })
    await once(client, 'secureConnect')
      .catch(({ code }: NodeJS.ErrnoException) => {
        throw new UsageError(`the CA in ${tls.certificate} may not sign another (${code}): see ${BY_HAND}`)
      })
      .finally(() => client.destroy())
    return { former: this.secrets[0]!, secret: randomText(), ca, caKey, bridge, signs: 'former' }
  }

  record(rotation: Rotation): void {
    const { uid, gid } = statSync(this.#data)
    writeDurablyNow(rotationPath(this.#data), JSON.stringify(rotation), { uid, gid, mode: 0o600 })
  }

  /** Only after `record`. After each write the node could start. The CA file trusts both CAs until `dropOldCa`. */
  install(rotation: Rotation): void {
    replace(this.#secretFile, `${rotation.secret}\n`)
    if (!this.ca.includes(rotation.ca)) replace(this.#tls.certificate, rotation.ca + this.ca)
    replace(this.#tls.key, rotation.caKey)
    useCaText(this.ca)
  }

  dropOldCa({ ca }: Rotation): void {
    replace(this.#tls.certificate, ca)
  }
}

/** What the systemd unit adds to the configuration file of a host that was set up by hand. */
function unitSettings(config: string) {
  const path = join(dirname(config), 'name.env')
  const { ROTUNDA_NAME, ROTUNDA_DATA } = parseEnv(existsSync(path) ? readFileSync(path, 'utf8') : '')
  return { name: ROTUNDA_NAME ?? hostname(), data: ROTUNDA_DATA ?? SYSTEM_DATA }
}

/** Keeps the file's owner and mode, and a link to it. */
function replace(path: string, text: string): void {
  if (readFileSync(path, 'utf8') !== text) writeDurablyNow(realpathSync(path), text, statSync(path))
}
