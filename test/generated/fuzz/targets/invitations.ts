/** Fuzzes invitations, as bytes and as the text that an operator pastes. */
import { WireError } from '../../../../src/formats/bytes.js'
import {
  decodeInvitation,
  encodeInvitation,
  invitationText,
  parseInvitation,
} from '../../../../src/formats/invitation.js'
import { decoded, roundTrip, type Target } from '../target.js'

const INVITATION = {
  address: '[2001:db8::1]:7400',
  code: Buffer.alloc(32, 7),
  authorities: [Buffer.from('first'), Buffer.from('second')],
}

const bytes: Target = {
  name: 'invitation',
  seeds: () => [encodeInvitation(INVITATION)],
  run: (given) => roundTrip(given, decodeInvitation, encodeInvitation, WireError),
}

const text: Target = {
  name: 'invitation-text',
  seeds: () => [Buffer.from(invitationText(INVITATION))],
  words: ['rotunda-invitation-', '\n', '=', '"'],
  run(given) {
    const invitation = decoded(() => parseInvitation(given.toString()), WireError)
    if (invitation !== undefined) parseInvitation(invitationText(invitation))
  },
}

export const INVITATIONS: readonly Target[] = [bytes, text]
