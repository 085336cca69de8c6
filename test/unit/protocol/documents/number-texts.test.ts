import test from 'ava'
import { EMPTY_DOCUMENT } from '../../../../src/protocol/documents/document.js'
import { parseExact, stringifyExact } from '../../../../src/protocol/documents/encoding/exact-numbers.js'
import { seenText } from '../../../../src/protocol/documents/updates/update.js'

test('parseExact keeps a long number wherever JSON can have one', (t) => {
  for (const number of ['9007199254740993', '-0.12345678901234567891', '1e400', '-1.2345678901234E-400'])
    for (const json of ['#', ' #', '[#]', '[1,\n\t#]', '{"a":#}', '{"a" : \r#}'].map((around) =>
      around.replace('#', number),
    ))
      t.is(stringifyExact(parseExact(json)), json.replace(/\s/g, ''))
})

test('seenText writes numbers of all sizes in base 36', (t) => {
  for (const id of [0, 36 ** 5 - 1, 36 ** 5, 36 ** 5 + 1, 2 ** 48 - 1, 2 ** 52]) {
    const terms = [{ id, writer: id, seen: 1, settled: 0 }]
    t.is(seenText({ ...EMPTY_DOCUMENT, begunMs: 2, terms }), `${id.toString(36)}.1.2`)
  }
})
