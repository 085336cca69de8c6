/** The stored bytes of documents are frozen (docs/internals/storage-format.md#document). */
import { readFileSync } from 'node:fs'
import test from 'ava'
import { decodeDocument, encodeDocument } from '../../../../src/protocol/documents/encoding/format.js'
import { joinDocuments } from '../../../../src/protocol/documents/join.js'
import { withoutRepeats } from '../../../../src/protocol/documents/names.js'
import { showDocument } from '../../../../src/protocol/documents/show.js'
import { goldenReplicas } from '../../../support/model/golden-documents.js'

const { versions, joined, written } = JSON.parse(readFileSync('test/vectors/documents.json', 'utf8')) as {
  versions: { bytes: string; json: string }[]
  joined: string
  written: string[]
}
const decoded = versions.map(({ bytes }) => decodeDocument(Buffer.from(bytes, 'hex')))
const hex = (bytes: Uint8Array) => Buffer.from(bytes).toString('hex')

test('stored versions show their JSON, alone and joined', (t) => {
  t.deepEqual(
    decoded.map((document) => `${showDocument(document)}`),
    versions.map(({ json }) => json),
  )
  t.is(`${showDocument(withoutRepeats(decoded.reduce(joinDocuments)))}`, joined)
})

test('the same changes give the same bytes', (t) => {
  t.deepEqual(
    goldenReplicas().map((replica) => hex(replica.versions[0]!.value)),
    written,
  )
})

test('versions of 0.2.0 are encoded as they were stored', (t) => {
  t.deepEqual(
    decoded.map((document) => hex(encodeDocument(document).value)),
    versions.map(({ bytes }) => bytes),
  )
})
