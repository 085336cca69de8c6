/** An application that depends on `rotunda-client`, and has `rotunda` for its tests. */
import { globSync, readFileSync, symlinkSync } from 'node:fs'
import { join } from 'node:path'
import test from 'ava'
import { ROOT } from '../../../house/repository.js'
import { application, runNode } from './application.js'

const PROGRAM = `import assert from 'node:assert/strict'
import { type AtomicBucket, type Bucket, CodecError, type Database, type Documents, RotundaError, SiblingsError } from 'rotunda-client'
import { rotundaStorage } from 'rotunda-client/better-auth'
import { RotundaStore as LimitStore } from 'rotunda-client/express-rate-limit'
import { RotundaStore } from 'rotunda-client/fastify-session'
import { rotundaDriver } from 'rotunda-client/unstorage'
import type { StartedNode } from 'rotunda'
import { RotundaError as OfDatabase } from 'rotunda/client'
import { startTestCluster } from 'rotunda/testing'

const cluster = await startTestCluster({ sites: { one: 1 } })
export const all = (node: StartedNode): Database[] => [cluster, cluster.node('n1'), cluster.site('one'), node]
export const stores = () => [new RotundaStore(cluster), rotundaStorage(cluster), rotundaDriver(cluster)]
export const carts: Documents<{ milk: number }> = cluster.documents<{ milk: number }>('carts')
export const names: AtomicBucket<string> = cluster.atomic<string>('names')
const visits: Bucket<number> = cluster.bucket<number>('visits')
// @ts-expect-error: the types of values still count
export const texts: Bucket<string> = cluster.bucket<number>('visits')

assert.equal((await new LimitStore(cluster).increment('alice')).totalHits, 1)
await cluster.conflict(visits, 'k', [1, 2])
const error: unknown = await visits.get('k').catch((thrown) => thrown)
class OwnError extends RotundaError {}
const classes = [OfDatabase, RotundaError, SiblingsError, CodecError, OwnError]
assert.notEqual(OfDatabase, RotundaError)
assert.deepEqual(classes.map((one) => error instanceof one), [true, true, true, false, false])
assert.ok(error instanceof SiblingsError && error.versions.length === 2)
assert.ok(new OwnError({ code: 'CLOSED', message: '' }) instanceof OwnError)
for (const other of [null, 'text', new Error(), { name: 'RotundaError' }] as unknown[]) assert.ok(!(other instanceof RotundaError))
await cluster.stop()
`

test('a test cluster fits the types, the stores and the errors of the client’s package', async (t) => {
  const folder = application(t, { 'shop.mts': PROGRAM })
  symlinkSync(join(ROOT, 'node_modules', '@types'), join(folder, 'node_modules', '@types'), 'junction')
  const options = '--strict --skipLibCheck --module nodenext --target es2023 --types node'.split(' ')
  const tsc = join(ROOT, 'node_modules', 'typescript', 'bin', 'tsc')
  t.deepEqual(await runNode(folder, tsc, ...options, 'shop.mts'), { ending: 0, output: '' })
  t.deepEqual(await runNode(folder, 'shop.mjs'), { ending: 0, output: '' })
})

test('the classes of the client’s package have their own names', (t) => {
  const files = globSync(join(application(t), 'node_modules/rotunda-client/dist/**/*.js'))
  const code = files.map((file) => readFileSync(file, 'utf8')).join('\n')
  t.regex(code, /var RotundaError = class RotundaError /)
  t.is(code.match(/^var \w+ = class (_\w+|\w+\d)\b|^var \w+\d = class\b/gm), null)
})
