/**
 * The secrets that a process uses, which follow its host's file `rotation` (rotation-file.ts).
 *
 * The certificate has that file read right after the CA's files, and the command writes it before them. So a process
 * that has the new CA has both secrets too, and with those it gives no key to an invitation.
 */
import { rm } from 'node:fs/promises'
import { dirname } from 'node:path'
import type { KeysJson } from '../common/status/cluster-json.js'
import type { NodeConfig } from '../config/node-config.js'
import { authorityId, CertificateError, RenewedCertificate } from '../io/certificate.js'
import { writeDurably } from '../io/durable-file.js'
import { syncDirectory } from '../io/files.js'
import { readSecret, type Secret } from '../io/secret.js'
import type { Log } from '../ports/log.js'
import type { RotationPorts, RotationStep } from '../server/rotation.js'
import { type Rotation, secretId } from '../server/rotation.js'
import { readRotation, rotationPath } from './rotation-file.js'

interface SecretUser {
  setSecrets(secrets: readonly Uint8Array[]): void
}

export class HostKeys implements RotationPorts {
  readonly #config: NodeConfig
  readonly #secret: Secret
  readonly #path: string
  readonly #log: Log
  #users: readonly SecretUser[] = []
  #rotation: Rotation | undefined
  #lastStep: Promise<unknown> = Promise.resolve()

  /** It keeps `secret.keys` up to date. */
  constructor(config: NodeConfig, secret: Secret, log: Log) {
    const { dataDirectory, core } = config
    this.#config = config
    this.#secret = secret
    this.#path = rotationPath(core === undefined ? dataDirectory : dirname(dataDirectory))
    this.#log = log
  }

  /** With `tls: auto`, the secrets follow a rotation from now on. Throws CertificateError. */
  async loadCertificate(): Promise<RenewedCertificate | undefined> {
    const { tls, advertise } = this.#config
    const readBridge = tls?.issuesFor && (() => this.#refresh())
    return tls && RenewedCertificate.load({ ...tls, readBridge }, this.#log, advertise.host)
  }

  /** They get the secrets now, and after each change. */
  inform(...users: readonly SecretUser[]): void {
    this.#users = users
    for (const user of users) user.setSecrets(this.secrets)
  }

  get rotation(): Rotation | undefined {
    return this.#rotation
  }

  get newestSecret(): string {
    return this.#rotation?.secret ?? this.#secret.keys[0]!
  }

  /** The first signs. */
  get secrets(): readonly Uint8Array[] {
    return this.#secret.keys.map((key) => Buffer.from(key))
  }

  get ids(): Omit<KeysJson, 'cas'> {
    const secrets = this.#secret.keys.map(secretId)
    return { secrets, ...(this.#rotation && { rotatesTo: authorityId(this.#rotation.ca) }) }
  }

  /** Reads the file, and returns its bridge. Throws CertificateError or SecretError, and then changes nothing. */
  async #refresh(): Promise<string | undefined> {
    const rotation = await readRotation(this.#path)
    if (rotation === undefined && this.#rotation === undefined) return undefined
    const keys = rotation === undefined ? readSecret(this.#secret.path).keys : keysOf(rotation)
    if (rotation !== undefined && !keys.some((key) => this.#secret.keys.includes(key)))
      throw new CertificateError(`${this.#path} is of a rotation of other keys than this node's: delete it`)
    this.#rotation = rotation
    if (keys.join('\n') !== this.#secret.keys.join('\n')) {
      this.#secret.keys = keys
      this.#log.info('secret-changed', { ids: this.ids.secrets })
      this.inform(...this.#users)
    }
    return rotation?.bridge
  }

  /** One at a time, so that a late `sign` cannot bring back the file. */
  advance(step: RotationStep): Promise<void> {
    const { newestSecret } = this
    const done = this.#lastStep.then(async () => {
      const rotation = await readRotation(this.#path)
      if (rotation?.secret !== newestSecret) return
      if (step === 'sign') return writeDurably(this.#path, JSON.stringify({ ...rotation, signs: 'secret' }))
      await rm(this.#path)
      await syncDirectory(dirname(this.#path))
    })
    this.#lastStep = done.catch(() => {})
    return done
  }
}

function keysOf({ former, secret, signs }: Rotation): readonly string[] {
  return signs === 'secret' ? [secret, former] : [former, secret]
}
