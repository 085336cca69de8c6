/** The client bundled for browsers without configuration, and loaded by `require()`. */
import { execFileSync } from 'node:child_process'
import path from 'node:path'
import { pathToFileURL } from 'node:url'
import { gzipSync } from 'node:zlib'
import test from 'ava'
import { WebSocket } from 'ws'
import type * as Library from '../../../src/client/browser.js'
import { bundleClient, ROOT } from '../../support/model/client-bundle.js'
import { TestServer } from '../../support/model/test-server.js'
import { scratchFolder } from '../../support/scratch.js'
import { urlOf } from './client-world.js'

const MOST_BYTES = 75_000

const folder = scratchFolder()

test('for browsers it is at most 75 kB, compressed, and needs nothing of Node', (t) => {
  const { text, imports } = bundleClient(path.join(folder, 'measured.mjs'))
  const bytes = gzipSync(text).length
  t.true(bytes <= MOST_BYTES, `it has ${bytes}`)
  t.deepEqual(
    imports.filter((one) => !one.startsWith('dist/src/')),
    [],
  )
})

test('the bundle works where there is a WebSocket', async (t) => {
  const server = await TestServer.during(t)
  const file = path.join(folder, 'used.mjs')
  bundleClient(file)
  globalThis.WebSocket ??= WebSocket as never
  const { connect } = (await import(pathToFileURL(file).href)) as typeof Library
  const db = await connect(urlOf(server))
  const bucket = db.bucket<number>('b')
  await Promise.all([1, 2, 3].map((value) => bucket.set(`k${value}`, value)))
  t.is((await bucket.update('k3', (count = 0) => count + 1)).value, 4)
  await db.close()
})

test('require() gives the same as import', (t) => {
  const keys = (script: string, ...flags: string[]): string =>
    execFileSync(process.execPath, [...flags, '-e', script], { cwd: ROOT, encoding: 'utf8' })
  const required = keys("console.log(Object.keys(require('rotunda/client')).join())")
  t.regex(required, /connect.*open/)
  t.is(
    keys("console.log(Object.keys(await import('rotunda/client')).join())", '--input-type=module'),
    required,
  )
})
