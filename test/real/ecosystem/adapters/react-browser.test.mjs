/** The component of docs/develop/react.md, built with React Compiler: rendered on a server, and hydrated in Chromium in strict mode. */
import { once } from 'node:events'
import { readFileSync, realpathSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { createRequire } from 'node:module'
import { transformAsync } from '@babel/core'
import { createElement, version } from 'react'
import { renderToString } from 'react-dom/server'
import { startNode } from 'rotunda'
import { afterAll, expect, onTestFinished, test, vi } from 'vitest'
import { PATIENT } from './node.mjs'

const ofCheckout = createRequire(realpathSync('node_modules/rotunda/package.json'))
const { build, transform } = ofCheckout('esbuild')
const { Browser, browserName } = ofCheckout('./dist/test/support/model/browser.js')

const files = {}
const server = createServer(({ url }, response) => {
  response.setHeader('content-type', url === '/' ? 'text/html' : 'text/javascript').end(files[url])
}).listen(0, '127.0.0.1')
await once(server, 'listening')
const origin = `http://127.0.0.1:${server.address().port}`
const anyPort = '127.0.0.1:0'
const node = await startNode({
  name: 'a',
  engine: 'memory',
  listen: anyPort,
  peerListen: anyPort,
  allowOrigin: [origin],
})
afterAll(() => Promise.all([node.stop(), server.close().closeAllConnections()]))

const [, sample] = /```jsx\n(.*?)```/s.exec(readFileSync('react.md', 'utf8'))
const { code: compiled } = await transformAsync(
  `import { open } from 'rotunda-client'
  export const db = open('${node.url}')
  ${sample}
  export { Room }`,
  {
    filename: 'room.jsx',
    parserOpts: { plugins: ['jsx'] },
    plugins: [
      ['babel-plugin-react-compiler', { target: version.split('.')[0], panicThreshold: 'all_errors' }],
    ],
  },
)
writeFileSync('room.js', (await transform(compiled, { loader: 'jsx', jsx: 'automatic' })).code)
const { Room, db } = await import(`${process.cwd()}/room.js`)
afterAll(() => db.close())

const PAGE = `import { createElement, StrictMode } from 'react'
  import { hydrateRoot } from 'react-dom/client'
  import { Room } from './room.js'
  window.complaints = []
  console.error = window.onerror = (complaint) => complaints.push(String(complaint))
  const tree = (room) => createElement(StrictMode, null, createElement(Room, { room }))
  window.root = hydrateRoot(document.querySelector('main'), tree('a'))
  window.enter = (room) => root.render(tree(room))`

async function windows() {
  const metrics = await (await fetch(`${node.url}/metrics`)).text()
  return Number(/^rotunda_windows\S* (\d+)/m.exec(metrics)[1])
}

test('a server renders it as empty, and opens no mirror', async () => {
  expect(compiled).toMatch(/compiler-runtime/)
  const watch = vi.spyOn(db, 'watch')
  expect(renderToString(createElement(Room, { room: 'a' }))).toBe('<p>Loading…</p>')
  await db.documents('messages').count()
  expect(watch).not.toHaveBeenCalled()
})

test('a browser hydrates it, follows changes and props, and leaves no window open', async ({ skip }) => {
  const name = browserName()
  if (name === undefined) {
    console.log('not run: useMirror in a browser, for there is no Chromium')
    skip()
  }
  const stdin = { contents: PAGE, resolveDir: process.cwd() }
  files['/page.js'] = (await build({ stdin, bundle: true, write: false })).outputFiles[0].text
  const rendered = renderToString(createElement(Room, { room: 'a' }))
  files['/'] = `<!doctype html><meta charset="utf-8"><main>${rendered}</main><script src="/page.js"></script>`
  const messages = node.documents('messages')
  await messages.setMany(['a/1', 'b/1'].map((key) => [key, { text: key }]))

  const page = await (await Browser.start(name, onTestFinished)).open(origin)
  const items = "[...document.querySelectorAll('li')].map((item) => item.textContent)"
  const shows = (...texts) => vi.waitFor(async () => expect(await page.read(items)).toEqual(texts), PATIENT)
  const hasWindows = (count) => vi.waitFor(async () => expect(await windows()).toBe(count), PATIENT)
  await shows('a/1')
  await messages.set('a/2', { text: 'hello' })
  await shows('hello', 'a/1')
  await page.run("enter('b')")
  await shows('b/1')
  await hasWindows(1)
  await page.run('root.unmount()')
  await hasWindows(0)
  expect(await page.run('complaints')).toEqual([])
})
