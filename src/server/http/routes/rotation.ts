/**
 * Routes of `rotunda rotate`. A removed host has the old secret, the old CA's key, and any token that it cares to make.
 * So none of these counts here: only a code that follows from the new secret, and that the operator carries to each host.
 */
import { RotundaError } from '../../../common/errors.js'
import { LABEL_PATTERN } from '../../../common/limits.js'
import { hashOf } from '../../access.js'
import { ROTATION_FIELDS, type RotationPorts, type RotationStep, rotationCode } from '../../rotation.js'
import type { Exchange } from '../exchange.js'
import { badBody, defineRoute, field, inJson, jsonBody, sendJson } from '../route.js'
import { object, TEXT } from '../schema.js'
import { answerWhenSaved, membersOf, secretBits } from './invitations.js'

const CODE = secretBits("The rotation's code.")
const NOT_UNDER_WAY = 'No rotation with this code is under way on this member.'

/** Throws UNAUTHENTICATED. */
function portsFor({ server: { rotation } }: Exchange, code: string): RotationPorts {
  // Hashes are compared, so the time that it takes tells nothing.
  if (rotation !== undefined && hashOf(code) === hashOf(rotationCode(rotation.newestSecret))) return rotation
  throw new RotundaError('UNAUTHENTICATED', NOT_UNDER_WAY)
}

export const redeemRotation = defineRoute({
  method: 'POST',
  operation: 'cluster',
  needs: 'nothing',
  isAudited: true,
  summary: 'Fetch the new secret and CA of a rotation',
  description: 'For `rotunda rotate`. The code takes the place of a token and of a client certificate.',
  body: jsonBody({
    name: 'RotationShown',
    what: "A rotation's code",
    example: { code: '0'.repeat(64), name: 'n2' },
    fields: {
      code: CODE,
      name: field<string>({ type: 'string', pattern: LABEL_PATTERN }, 'is the name of a member'),
    },
    surplus: (name) => `This request takes only code and name, not ${name}`,
  }),
  answers: {
    200: { content: inJson(object(Object.fromEntries(ROTATION_FIELDS.map((one) => [one, TEXT])))) },
  },
  errors: ['UNAUTHENTICATED', 'NOT_READY'],
  work({ exchange, body: { code, name } }) {
    const { rotation } = portsFor(exchange, code)
    if (rotation === undefined) throw new RotundaError('UNAUTHENTICATED', NOT_UNDER_WAY)
    if (!membersOf(exchange).some((member) => member.name === name))
      throw badBody(`${name} is not a member, so it gets no keys: invite it when the rotation is finished`)
    sendJson(exchange, { ...rotation })
  },
})

export const advanceRotation = defineRoute({
  method: 'POST',
  operation: 'cluster',
  needs: 'nothing',
  isAudited: true,
  summary: 'Let this member sign with the new secret, or drop the old keys',
  description: 'For `rotunda rotate`, which first checks that all members are ready for the step.',
  body: jsonBody({
    name: 'RotationStep',
    what: 'A step of a rotation',
    example: { code: '0'.repeat(64), step: 'sign' },
    fields: { code: CODE, step: field<RotationStep>({ enum: ['sign', 'finish'] }, 'is sign or finish') },
    surplus: (name) => `This request takes only code and step, not ${name}`,
  }),
  answers: { 200: { content: inJson(object({ step: TEXT })) } },
  errors: ['UNAUTHENTICATED', 'NOT_READY'],
  work({ exchange, body: { code, step } }) {
    const ports = portsFor(exchange, code)
    answerWhenSaved(exchange, { save: () => ports.advance(step) }, { step })
  },
})
