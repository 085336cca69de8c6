/** Untrusted text must not control the terminal or break a line. */
import test from 'ava'
import { hideSecrets, jsonText, oneLine, table } from '../../../src/cli/terminal.js'
import { shownKey } from '../../../src/io/plain-json.js'

/** Colours, a C1 clear-screen, a bidi override, all kinds of line ends, and DEL. */
const HOSTILE = 'a\u001b[31m\u009b2J\u202eb\r\nc\u2028d\u0085e\u007f'
const ODD = /[\p{Cc}\p{Zl}\p{Zp}\p{Bidi_Control}]/u

test('JSON means the same, in characters that are only shown', (t) => {
  const content = { [HOSTILE]: [HOSTILE] }
  const text = jsonText(content)
  t.deepEqual(JSON.parse(text), content)
  for (const line of text.split('\n')) t.notRegex(line, ODD)
})

test('sentences, tables and keys have them neither', (t) => {
  t.notRegex(oneLine(HOSTILE), ODD)
  t.notRegex(shownKey(HOSTILE, HOSTILE), ODD)
  const lines = table(['NAME', 'SIZE'], [[HOSTILE, 1]]).split('\n')
  t.is(lines.length, 2)
  for (const line of lines) t.notRegex(line, ODD)
})

test('an error quotes no invitation, secret or private key', (t) => {
  const bits = Buffer.alloc(32, 0xfb)
  const key = `-----BEGIN PRIVATE KEY-----\n${bits.toString('base64')}\n-----END PRIVATE KEY-----`
  const [standard, ofUrls] = [bits.toString('base64'), bits.toString('base64url')]
  for (const secret of [`rotunda-invitation-${ofUrls}${ofUrls}`, standard, ofUrls, key])
    for (const message of [`the file ${secret} is missing`, `unknown command "${secret}"`])
      t.notRegex(hideSecrets(message), /v7/)
  const harmless = `the file /${'a'.repeat(43)} of ${'0'.repeat(32)} and ${'0'.repeat(64)}`
  t.is(hideSecrets(harmless), harmless)
})
