import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import { betterAuth } from 'better-auth'
import { memoryAdapter } from 'better-auth/adapters/memory'
import { rotundaStorage } from 'rotunda/better-auth'
import { startTestCluster } from 'rotunda/testing'
import { burst, startReplicas } from './replicas.mjs'

const cluster = await startTestCluster()
const urls = await startReplicas(after, 'app.mjs', cluster, ['a', 'b', 'c'])
after(() => cluster.stop())

const FROM = { 'x-forwarded-for': '192.0.2.1' }

function ask(url, path, cookie = '', body = undefined) {
  const headers = { ...FROM, cookie, origin: url, 'content-type': 'application/json' }
  const how = { method: body ? 'POST' : 'GET', body: JSON.stringify(body), redirect: 'manual' }
  return fetch(`${url}/api/auth${path}`, { headers, ...how })
}

/** Uses one link at all replicas at once. Resolves with the cookies of the sessions that it has made. */
async function signIn(name) {
  assert.equal((await ask(urls[0], '/sign-in/magic-link', '', { email: `${name}@example.com` })).status, 200)
  const token = await (await fetch(`${urls[0]}/link`)).text()
  const answers = await Promise.all(urls.map((url) => ask(url, `/magic-link/verify?token=${token}`)))
  return answers.flatMap(
    ({ headers }) => /better-auth\.session_token=[^;]+/.exec(headers.get('set-cookie')) ?? [],
  )
}

const namesAt = (cookie) =>
  Promise.all(urls.map(async (url) => (await (await ask(url, '/get-session', cookie)).json())?.user.name))

test('a magic link that is used at three replicas at once makes one session', async () => {
  for (let round = 0; round < 20; round++) assert.equal((await signIn('alice')).length, 1)
})

test('three replicas let exactly 5 of 30 requests pass', async () => {
  assert.deepEqual(await burst(urls, '/api/auth/ok', { headers: FROM }), { 200: 5, 429: 25 })
})

test('a change of the user that is under way at another replica does not undo a sign-out', async () => {
  const database = memoryAdapter({ user: [], account: [], session: [], verification: [] })
  const options = {
    baseURL: urls[0],
    secret: 'f3Kq9vXz7Lm2Rt8Wb5Nc1Hy6Jd4Ps0Ga',
    emailAndPassword: { enabled: true },
  }
  const replica = (secondaryStorage) => betterAuth({ ...options, database, secondaryStorage }).api
  const [quick, storage] = [replica(rotundaStorage(cluster)), rotundaStorage(cluster)]
  const body = { name: 'carol', email: 'carol@example.com', password: 'long enough' }
  const answer = await quick.signUpEmail({ body, returnHeaders: true })
  const headers = new Headers({ cookie: answer.headers.getSetCookie()[0].split(';')[0] })
  let signOut
  const set = async (...given) => {
    signOut ??= quick.signOut({ headers })
    await signOut
    await storage.set(...given)
  }
  await replica({ ...storage, set }).updateUser({ headers, body: { name: 'Carol' } })
  assert.deepEqual([(await signOut).success, await quick.getSession({ headers })], [true, null])
})

for (const name of ['alice', 'bob'])
  test(`without one node, ${name} signs in and out at all replicas`, async () => {
    await cluster.stop('n1')
    const [cookie, second] = await signIn(name)
    assert.deepEqual([await namesAt(cookie), second], [[name, name, name], undefined])
    assert.equal((await ask(urls[1], '/sign-out', cookie, {})).status, 200)
    assert.deepEqual(await namesAt(cookie), [undefined, undefined, undefined])
  })
