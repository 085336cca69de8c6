/** The format of connection strings, and that no error shows the token of a damaged one. */
import { inspect } from 'node:util'
import test from 'ava'
import * as fc from 'fast-check'
import { COMMANDS } from '../../../src/cli/command-table.js'
import { resolve } from '../../../src/cli/resolve.js'
import { open as openInBrowser } from '../../../src/client/browser.js'
import { targetOf } from '../../../src/client/connection-target.js'
import { open } from '../../../src/client/node.js'
import { normalUrl } from '../../../src/client/open.js'
import {
  formatConnectionString,
  hideTokens,
  parseConnectionString,
} from '../../../src/common/network/connection-string.js'
import { UsageError } from '../../../src/config/errors.js'

function pem(body: Uint8Array): string {
  const head = body.length < 256 ? [0x30, 0x81, body.length] : [0x30, 0x82, body.length >> 8, body.length]
  const lines = Buffer.from([...head, ...body])
    .toString('base64')
    .match(/.{1,64}/g)!
  return ['-----BEGIN CERTIFICATE-----', ...lines, '-----END CERTIFICATE-----', ''].join('\n')
}

const SECRET = 'Zq3-Jx_9KpWm7TfYb2LcHd8RgVn5SsAe4UuXo6Mi1Nw'
const TOKEN = `rotunda_${SECRET}`
const CA = pem(new Uint8Array(300).fill(251))
const STRING = formatConnectionString({ urls: ['https://a:7400', 'https://[::1]'], ca: CA, token: TOKEN })

const host = fc.oneof(
  fc.domain().filter((name) => URL.canParse(`http://${name}`)),
  fc.constantFrom('db_1', 'rotunda', '10.0.0.1'),
  fc.ipV6().map((address) => `[${address}]`),
)
const contents = fc
  .record({
    isSecure: fc.boolean(),
    addresses: fc.array(fc.tuple(host, fc.constantFrom(1, 80, 443, 7400, 65_535)), { minLength: 1 }),
    cas: fc.array(fc.uint8Array({ minLength: 128, maxLength: 400, size: 'max' }), { maxLength: 2 }),
    random: fc.uint8Array({ minLength: 32, maxLength: 32 }),
  })
  .map(({ isSecure, addresses, cas, random }) => ({
    urls: addresses.map(([name, port]) => new URL(`http${isSecure ? 's' : ''}://${name}:${port}`).origin),
    ca: (isSecure && cas.map(pem).join('')) || undefined,
    token: `rotunda_${Buffer.from(random).toString('base64url')}`,
  }))

test('a connection string gives back what was put in, and needs no quotes', async (t) => {
  await fc.assert(
    fc.property(contents, (content) => {
      const text = formatConnectionString(content)
      t.deepEqual(parseConnectionString(`${text}\r\n`), content)
      t.regex(text, /^[\w+:/=.-]+$/)
    }),
  )
})

test('a private key in the file of the CA stays out of the string', (t) => {
  const key = CA.replaceAll('CERTIFICATE', 'PRIVATE KEY')
  const urls = ['https://a:7400', 'https://[::1]']
  t.is(
    formatConnectionString({ urls, ca: `${key}# ours\n${CA.replaceAll('\n', '\r\n')}`, token: TOKEN }),
    STRING,
  )
})

const STATUS = COMMANDS.find(({ name }) => name === 'status')!

/** The URLs that the client and the commands would ask, and the errors of those that refuse. */
function outcomes(text: string): { readonly accepted: number; readonly shown: string } {
  const readBytes = () => Buffer.from('{"inUse":null,"clusters":{}}')
  const uses = [
    () => [targetOf(text).urls].flat().map(normalUrl),
    () => [normalUrl(text)],
    () => resolve(STATUS, [], { env: { ROTUNDA_URL: text }, readBytes }).settings.urls.map(String),
  ]
  let accepted = 0
  const shown = uses.map((use) => {
    try {
      const urls = use()
      accepted++
      return urls.join()
    } catch (error) {
      if (!(error instanceof TypeError || error instanceof UsageError)) throw error
      return inspect(error)
    }
  })
  return { accepted, shown: shown.join('\n') }
}

function showsToken(text: string): boolean {
  const pieces = Array.from({ length: SECRET.length - 5 }, (_, at) => SECRET.slice(at, at + 6))
  return pieces.some((piece) => text.toLowerCase().includes(piece.toLowerCase()))
}

test('a string that is cut off at either end is refused, and its token is not shown', (t) => {
  const ends = Array.from({ length: STRING.length - 'rotunda://'.length }, (_, at) =>
    STRING.slice(0, -at - 1),
  )
  const starts = Array.from({ length: STRING.indexOf(SECRET) - 1 }, (_, at) => STRING.slice(at + 1))
  for (const text of [...ends, ...starts]) {
    const { accepted, shown } = outcomes(text)
    t.deepEqual([accepted, showsToken(shown)], [0, false], text)
  }
})

test('no damage to a string shows its token in an error or a URL, or takes its CA away', async (t) => {
  const junk = fc.oneof(fc.constantFrom('', '\n', ' ', '"', ',', '/', '+', '%', '@', '#'), fc.string())
  const near = fc.oneof(
    fc.nat(30),
    fc.nat(STRING.length),
    fc.nat(60).map((back) => STRING.length - back),
  )
  await fc.assert(
    fc.property(near, fc.nat(3), junk, fc.constantFrom('', '"', "'"), (at, removed, added, quote) => {
      const text = `${quote}${STRING.slice(0, at)}${added}${STRING.slice(at + removed)}${quote}`
      t.false(showsToken(outcomes(text).shown))
      const parsed = parseConnectionString(text)
      if (typeof parsed !== 'string') t.not(parsed.ca, undefined)
    }),
    { numRuns: 500 },
  )
})

test('hideTokens hides the token of a string that a message quotes, and leaves names alone', (t) => {
  for (const text of [STRING, STRING.slice(0, -9), TOKEN])
    t.regex(hideTokens(`unknown command "${text}"; see`), /rotunda_…"; see$/)
  const names = 'rotunda_n1_1 lacks rotunda_requests_without_token_total'
  t.is(hideTokens(names), names)
})

test('open refuses a second address, token or CA beside a string, and browsers refuse the string', (t) => {
  t.throws(() => open([STRING, 'b:7400']), { message: /must be the only address/ })
  t.throws(() => open(STRING, { token: 'other' }), { message: /leave out the option token/ })
  t.throws(() => open(STRING, { tls: { ca: CA } }), { message: /leave out the option tls.ca/ })
  t.throws(() => open('b:7400', { token: STRING }), { message: /give it in place of the URLs/ })
  t.throws(() => openInBrowser(STRING), { message: /for Node.js only/ })
  t.deepEqual(targetOf(STRING.split(','), { tls: { cert: CA } }).options.tls, { cert: CA, ca: CA })
})
