/**
 * The invitations of one member, with which new hosts fetch the cluster's secret and CA.
 *
 * Only the member that made an invitation knows and redeems it: a gossiped record could admit two hosts. A use is on the
 * disk before the secret is sent. It is bound to a key that the host has saved first, so only that host can repeat it.
 */
import { createHmac } from 'node:crypto'
import { RotundaError } from '../common/errors.js'
import { limits } from '../common/limits.js'
import { hashOf } from './access.js'
import { secretId } from './rotation.js'

export interface InvitationRecord {
  /** Keyed by the secret, so a new secret ends all invitations. */
  readonly hash: string
  /** Tells by which secret. Records of 0.11.0 lack it. */
  readonly secretId?: string
  readonly endsMs: number
  /** How many hosts it admits. */
  readonly hosts: number
  readonly uses: readonly { readonly name: string; readonly keyHash: string }[]
}

/** What the member must have from its machine. */
export interface InvitationPorts {
  /** As the last `save` has left them. */
  readonly stored: readonly InvitationRecord[]
  /** Resolves when the records are on the disk. */
  save(records: readonly InvitationRecord[]): Promise<void>
  /** The cluster's CAs, and the key of the one that signs, in PEM. */
  authority(): { readonly ca: string; readonly caKey: string }
  /** Settings that all members should share, as in a configuration file. */
  readonly settings: Readonly<Record<string, unknown>>
}

const ID_DIGITS = 12

export function invitationId({ hash }: InvitationRecord): string {
  return hash.slice(0, ID_DIGITS)
}

export class Invitations {
  readonly ports: InvitationPorts
  readonly #secrets: readonly Uint8Array[]
  readonly #wallMs: () => number
  #records: readonly InvitationRecord[]
  #lastWrite: Promise<void> = Promise.resolve()
  /** The write that waits for the one under way. All changes meanwhile share it. */
  #nextWrite: Promise<void> | undefined

  constructor(ports: InvitationPorts, secrets: readonly Uint8Array[], wallMs: () => number) {
    this.ports = ports
    this.#secrets = secrets
    this.#wallMs = wallMs
    this.#records = ports.stored
  }

  /** Those that have not expired, and that no new secret has ended. */
  get valid(): readonly InvitationRecord[] {
    const own = secretId(this.secret)
    return this.#records.filter((one) => one.endsMs > this.#wallMs() && (one.secretId ?? own) === own)
  }

  get secret(): string {
    return Buffer.from(this.#secrets[0]!).toString()
  }

  /** `codeHash`: the SHA-256 of its code. Throws BAD_PARAM. */
  add(codeHash: string, hosts: number, validMs: number): InvitationRecord {
    this.#refuseDuringRotation()
    const [hash, { valid }] = [this.#keyed(codeHash), this]
    const known = valid.find((record) => record.hash === hash)
    if (known !== undefined) return known
    if (valid.length >= limits.invitations)
      throw refusal(
        `A member holds at most ${limits.invitations} invitations. Revoke some, or make one for several hosts`,
      )
    const endsMs = Math.floor(this.#wallMs() + validMs)
    const record = { hash, secretId: secretId(this.secret), endsMs, hosts, uses: [] }
    this.#records = [...valid, record]
    return record
  }

  /** Undefined if no valid invitation has this id. */
  revoke(id: string): InvitationRecord | undefined {
    const found = this.valid.find((record) => invitationId(record) === id)
    this.#records = this.#records.filter((record) => record !== found)
    return found
  }

  /** Records a use. `check` may refuse the host, once its invitation is known to be good. Throws UNAUTHENTICATED or BAD_PARAM. */
  redeem(code: string, key: string, name: string, check: () => void): void {
    const [hash, keyHash] = [this.#keyed(hashOf(code)), hashOf(key)]
    const record = this.valid.find((one) => one.hash === hash)
    if (record === undefined)
      throw new RotundaError('UNAUTHENTICATED', 'The invitation is unknown, was revoked, or has expired.')
    const others = record.uses.filter((use) => use.keyHash !== keyHash)
    if (others.length >= record.hosts)
      throw new RotundaError('UNAUTHENTICATED', 'The invitation has been used by another host.')
    this.#refuseDuringRotation()
    if (others.some((use) => use.name === name))
      throw refusal(
        `This invitation has been used under the name ${name}, so this host needs a new one, or another --name`,
      )
    check()
    const used = { ...record, uses: [...others, { name, keyHash }] }
    this.#records = this.#records.map((one) => (one === record ? used : one))
  }

  /** Resolves when all changes so far are on the disk. */
  save(): Promise<void> {
    this.#nextWrite ??= this.#lastWrite.then(() => {
      this.#nextWrite = undefined
      return this.ports.save(this.#records)
    })
    this.#lastWrite = this.#nextWrite.catch(() => {})
    return this.#nextWrite
  }

  /** Otherwise whoever has stolen the old key could fetch the new one. */
  #refuseDuringRotation(): void {
    if (this.#secrets.length > 1)
      throw refusal('No host can be invited while the secret has several keys. Finish its rotation first')
  }

  #keyed(codeHash: string): string {
    return createHmac('sha256', this.#secrets[0]!).update(`rotunda invitation v1 ${codeHash}`).digest('hex')
  }
}

function refusal(reason: string): RotundaError {
  return new RotundaError('BAD_PARAM', `${reason}; nothing was changed.`)
}
