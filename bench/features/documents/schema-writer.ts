/** A process of schema.ts. It says when it is connected, and is then told how many changes to make. */
import { once } from 'node:events'
import { connect } from '../../../src/client/node.js'
import { PLUS_ONE, sampleOf } from './schema-sample.js'

const [fields, ...urls] = process.argv.slice(2)
const db = await connect(urls)
const documents = db.documents<{ n: number }>('shared', { schema: sampleOf(Number(fields)).schema })
process.send!('connected')
const [changes] = await once(process, 'message')
let [failed, slowestMs] = [0, 0]
for (let made = 0; made < changes; made++) {
  const startMs = performance.now()
  await documents.change('k', PLUS_ONE).catch(() => failed++)
  slowestMs = Math.max(slowestMs, performance.now() - startMs)
}
await db.close()
process.send!({ failed, slowestMs }, () => process.disconnect!())
