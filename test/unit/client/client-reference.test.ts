import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import test from 'ava'
import * as client from '../../../src/client/node.js'
import { ROOT } from '../../house/repository.js'
import { clientDeclarations } from './client-declarations.js'
import { clientReferencePage } from './client-reference-page.js'

const PAGE = join(ROOT, 'docs/reference/client.md')
const generated = clientReferencePage(clientDeclarations())

test('docs/reference/client.md is what the client’s types say', (t) => {
  if (process.env.UPDATE_DOCS) writeFileSync(PAGE, generated)
  t.is(
    readFileSync(PAGE, 'utf8').replaceAll('\r\n', '\n'),
    generated,
    'run: UPDATE_DOCS=1 npx ava dist/test/unit/client/client-reference.test.js',
  )
})

test('the reference has a section for each function and class that the client exports', (t) => {
  for (const name of Object.keys(client)) t.true(generated.includes(`### \`${name}\`\n`), name)
})
