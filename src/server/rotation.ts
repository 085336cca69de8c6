/** A rotation of the secret and the CA, as a member holds it and hands it to the others. */
import { createHmac } from 'node:crypto'

export interface Rotation {
  /** The secret that is being replaced. */
  readonly former: string
  readonly secret: string
  /** The new CA and its key, in PEM. */
  readonly ca: string
  readonly caKey: string
  /** The new CA as signed by the old one, and that one's intermediates. With it, clients of either CA trust a node. */
  readonly bridge: string
  /** Which secret signs. The new one may once all members have it. */
  readonly signs: 'former' | 'secret'
}

/** `sign`: the new secret signs. `finish`: the old keys are dropped. */
export type RotationStep = 'sign' | 'finish'

/** What a node's server needs of its host. */
export interface RotationPorts {
  readonly rotation: Rotation | undefined
  /** That of the rotation, or else the one that signs. */
  readonly newestSecret: string
  /** Resolves when the step is on the disk. The member's processes follow within seconds. It may be repeated. */
  advance(step: RotationStep): Promise<void>
}

export const ROTATION_FIELDS = ['former', 'secret', 'ca', 'caKey', 'bridge', 'signs'] as const

/** What fetches the new keys and advances the rotation, in hex. It tells nothing about the secret. */
export function rotationCode(secret: string): string {
  return createHmac('sha256', secret).update('rotunda rotation v1').digest('hex')
}

/** Names a secret in a status. */
export function secretId(secret: string): string {
  return createHmac('sha256', secret).update('rotunda secret id v1').digest('hex').slice(0, 8)
}
