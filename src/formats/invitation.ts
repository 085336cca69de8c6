/**
 * An invitation as an operator copies it: one word that no shell interprets. It names the member that redeems it and the
 * CAs by which the joining host recognises that member. It holds no secret of the cluster.
 */
import { ByteReader, ByteWriter, WireError } from './bytes.js'

export interface Invitation {
  /** The host:port at which the member serves clients. */
  readonly address: string
  /** Random. The member stores only a hash. */
  readonly code: Uint8Array
  /** Certificates in DER; at least one. */
  readonly authorities: readonly Uint8Array[]
}

export const CODE_BYTES = 32

const PREFIX = 'rotunda-invitation-'
/** That of an invitation to a member, which fetches the new keys of a rotation. */
export const ROTATION_PREFIX = 'rotunda-rotation-'
const VERSION = 1
const MOST_ADDRESS_BYTES = 300

export function encodeInvitation({ address, code, authorities }: Invitation): Buffer {
  const writer = new ByteWriter(1024)
  writer.u8(VERSION)
  writer.text(address)
  writer.u32(authorities.length)
  for (const authority of authorities) {
    writer.u32(authority.length)
    writer.raw(authority)
  }
  writer.raw(code)
  return writer.take()
}

/** Throws WireError for anything that encodeInvitation does not write. */
export function decodeInvitation(bytes: Uint8Array): Invitation {
  const reader = new ByteReader(bytes)
  if (reader.u8() !== VERSION) throw new WireError('the version of the invitation is unknown')
  const address = reader.text(MOST_ADDRESS_BYTES)
  const authorities: Uint8Array[] = []
  for (let left = reader.count(4); left > 0; left--) authorities.push(reader.raw(reader.u32()))
  const code = reader.raw(CODE_BYTES)
  reader.end()
  if (authorities.length === 0) throw new WireError('the invitation has no CA')
  return { address, code, authorities }
}

export function invitationText(invitation: Invitation, prefix = PREFIX): string {
  return `${prefix}${encodeInvitation(invitation).toString('base64url')}`
}

/** Line breaks that a terminal or a mail has added do not count. Throws WireError. */
export function parseInvitation(text: string, prefix = PREFIX): Invitation {
  const word = text.replace(/\s/g, '')
  if (!word.startsWith(prefix)) throw new WireError(`an invitation begins with ${prefix}`)
  const invitation = decodeInvitation(Buffer.from(word.slice(prefix.length), 'base64url'))
  // Node skips characters that are no base64.
  if (invitationText(invitation, prefix) !== word)
    throw new WireError('the invitation has foreign characters')
  return invitation
}
