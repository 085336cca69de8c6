/** Fuzzes the terms of narrow tokens, and the requests for them. */
import { RotundaError } from '../../../../src/common/errors.js'
import { WireError } from '../../../../src/formats/bytes.js'
import { decodeTerms, encodeTerms, narrowRequestOf } from '../../../../src/server/narrow-token.js'
import { decoded, roundTrip, type Target } from '../target.js'

const WANTED = {
  subject: 'alice',
  ttlSeconds: 60,
  allow: [
    { bucket: 'carts', key: 'alice', write: true },
    { bucket: 'orders', prefix: 'alice/', atomic: true },
  ],
}

const terms: Target = {
  name: 'narrow-terms',
  seeds: () => [encodeTerms({ ...narrowRequestOf(WANTED), endsMs: 77 })],
  run: (bytes) => roundTrip(bytes, decodeTerms, encodeTerms, WireError),
}

const requests: Target = {
  name: 'narrow-requests',
  seeds: () => [Buffer.from(JSON.stringify(WANTED))],
  words: ['null', '[]', '{}', '"\\ud800"', '"key":', '"prefix":""', '"all":true'],
  run(bytes) {
    const fields = Object(decoded(() => JSON.parse(bytes.toString()), SyntaxError))
    const request = decoded(() => narrowRequestOf(fields), RotundaError)
    if (request !== undefined) decodeTerms(encodeTerms({ ...request, endsMs: 77 }))
  },
}

export const NARROW_TOKENS: readonly Target[] = [terms, requests]
