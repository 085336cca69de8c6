/** Two replicas of a standalone build, which is made without a cluster. Files named .jsx need Next.js 16. */
import assert from 'node:assert/strict'
import { execSync } from 'node:child_process'
import { cpSync, mkdtempSync, readFileSync, rmSync, utimesSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { startTestCluster } from 'rotunda/testing'
import { startReplicas, until } from './replicas.mjs'

const has16 = Number.parseInt(JSON.parse(readFileSync('node_modules/next/package.json')).version, 10) >= 16
const STATIC = ['data', ...(has16 ? ['cached'] : [])]
const DYNAMIC = ['api/data', ...(has16 ? ['live'] : [])]

const images = mkdtempSync(join(tmpdir(), 'rotunda-next-'))

/** Returns a folder away from the node_modules of the build, as in an image. */
function built(release) {
  execSync('npx next build', { stdio: 'inherit', env: { ...process.env, RELEASE: release } })
  cpSync('.next/standalone', join(images, release), { recursive: true })
  return join(images, release)
}

const [image, nextImage] = [built('monday'), built('tuesday')]
// As old as in an image with fixed file times.
utimesSync(join(image, '.next/server/pages/fixed.html'), 1, 1)
const cluster = await startTestCluster()
const [a, b] = await startReplicas(after, join(image, 'server.js'), cluster, ['a', 'b'])
after(() => cluster.stop().then(() => rmSync(images, { recursive: true })))

async function shown(url, page, pattern = /made:.*?;/) {
  const answer = await fetch(`${url}/${page}`)
  assert.equal(answer.status, 200)
  return pattern.exec(await answer.text())[0]
}

async function revalidate(url, query) {
  assert.equal((await fetch(`${url}/api/revalidate?${query}`, { method: 'POST' })).status, 200)
}

const bothShow = (page, text) =>
  until(`both show ${text}`, async () => (await shown(a, page)) === text && (await shown(b, page)) === text)

/** Resolves with the new text, and with when the last request began that still got the old one. */
async function renewed(url, page, old) {
  const sinceMs = performance.now()
  const result = { text: old, staleMs: 0 }
  await until(`${page} is renewed`, async () => {
    const askedMs = performance.now()
    result.text = await shown(url, page)
    if (result.text === old) result.staleMs = askedMs - sinceMs
    return result.text !== old
  })
  return result
}

/** Next.js may answer before the entry is written, so both replicas may make one. */
async function agreed(page) {
  let text
  await until(`the replicas agree on ${page}`, async () => {
    text = await shown(a, page)
    return text === (await shown(b, page)) && text === (await shown(a, page))
  })
  return text
}

test('pages come from the build', async () => {
  for (const page of [...STATIC, 'big', 'old', 'fixed']) assert.match(await shown(b, page), /^made:build:/)
})

for (const page of [...STATIC, ...DYNAMIC])
  test(`/${page}: a tag that is revalidated at one replica is so at both`, async (t) => {
    const staleMs = []
    for (let round = 0; round < 10; round++) {
      const old = await agreed(page)
      await revalidate(a, `tag=${page}`)
      const fresh = await renewed(b, page, old)
      staleMs.push(Math.round(fresh.staleMs))
      assert.notEqual(await agreed(page), old)
    }
    t.diagnostic(`ms until the last request that got the old page: ${staleMs.join(' ')}`)
  })

test('a path is revalidated at both', async () => {
  const old = await agreed('data')
  await revalidate(b, 'path=/data')
  await bothShow('data', (await renewed(a, 'data', old)).text)
})

test('a page of the Pages Router is renewed at both', async () => {
  await fetch(`${a}/api/renew`)
  await until('b shows the page of a', async () => (await shown(b, 'old')).startsWith('made:a:'))
})

for (const page of has16 ? [...STATIC, ...DYNAMIC] : [])
  test(`/${page}: with a profile, the old text is served once more`, async () => {
    const old = await agreed(page)
    await revalidate(a, `tag=${page}&profile=max`)
    const marks = cluster.bucket('next')
    await until('the mark is there', async () => (await marks.get(`tag/${page}`)).value.staleUntilMs > 0)
    assert.equal(await shown(a, page), old)
    await renewed(a, page, old)
    assert.notEqual(await agreed(page), old)
  })

test('the next deployment does not serve the pages of this one', async (t) => {
  const [c] = await startReplicas((stop) => t.after(stop), join(nextImage, 'server.js'), cluster, ['c'])
  for (const page of ['data', 'old']) {
    assert.equal(await shown(a, page, /dpl=[a-z]+/), 'dpl=monday')
    assert.equal(await shown(c, page, /dpl=[a-z]+/), 'dpl=tuesday')
  }
})

test('a page above the limit of a value is rendered once', async () => {
  const old = await shown(a, 'big')
  await revalidate(a, 'tag=big')
  await bothShow('big', (await renewed(a, 'big', old)).text)
  assert.equal(await shown(b, 'big', /rendered:.*?;/), 'rendered:a;')
})

test('without the cluster pages are served, and a revalidation arrives when it is back', async () => {
  const old = await agreed('data')
  cluster.pause('n1', 'n2', 'n3')
  assert.deepEqual(await Promise.all([shown(a, 'data'), shown(b, 'data')]), [old, old])
  for (const url of [a, b]) assert.equal(await shown(url, 'fixed'), 'made:build:;')
  await revalidate(a, 'tag=data')
  const { text } = await renewed(a, 'data', old)
  assert.deepEqual([await shown(a, 'data'), await shown(b, 'data')], [text, old])
  await cluster.heal()
  await renewed(b, 'data', old)
})

test('a page of the Pages Router that is renewed without the cluster does not go back', async () => {
  const old = await agreed('old')
  cluster.pause('n1', 'n2', 'n3')
  await fetch(`${a}/api/renew`)
  await renewed(a, 'old', old)
  await cluster.heal()
  await renewed(b, 'old', old)
  assert.notEqual(await agreed('old'), old)
})

test('without one node, nothing changes', async () => {
  const old = await agreed('data')
  await cluster.stop('n1')
  await revalidate(a, 'tag=data')
  await renewed(b, 'data', old)
  assert.notEqual(await agreed('data'), old)
})
