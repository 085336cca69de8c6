/** What the store needs of each version of the middleware. Its other tests are in test/real/stores. */
import express from 'express'
import session from 'express-session'
import { RotundaStore } from 'rotunda-client/express-session'
import { expect, test } from 'vitest'
import { served, startedNode } from './node.mjs'

const node = await startedNode()

function application(during) {
  const options = { secret: 's', resave: false, saveUninitialized: false, cookie: { maxAge: 3_600_000 } }
  return express()
    .use(session({ ...options, store: new RotundaStore(node) }))
    .get('/login', ({ session }, response) => {
      session.user = 'alice'
      session.save(() => response.end())
    })
    .get('/enter', ({ session }, response) => {
      session.user = 'alice'
      response.redirect('/me')
    })
    .get('/leave', ({ session }, response) => {
      delete session.user
      response.redirect('/me')
    })
    .get('/me', ({ session }, response) => response.send(session.user ?? 'none'))
    .get('/logout', ({ session }, response) => session.destroy(() => response.end()))
    .get('/slow', async ({ session }, response) => {
      await during()
      session.visits = 1
      session.save(() => response.end())
    })
}

test('a session reaches another process, and a slow request does not undo its logout', async () => {
  const browse = async (url) => (await fetch(url, { headers: { cookie } })).text()
  const other = await served(application())
  const one = await served(application(() => browse(`${other}/logout`)))
  const cookie = (await fetch(`${one}/login`)).headers.get('set-cookie').split(';')[0]
  expect(await browse(`${other}/me`)).toBe('alice')
  await browse(`${one}/slow`)
  expect([await browse(`${one}/me`), await browse(`${other}/me`)]).toEqual(['none', 'none'])
})

test('another process sees a login as soon as its redirect has arrived', async () => {
  const [one, other] = [await served(application()), await served(application())]
  for (let round = 0; round < 20; round++) {
    const login = await fetch(`${one}/enter`, { redirect: 'manual' })
    const cookie = login.headers.get('set-cookie').split(';')[0]
    expect(await (await fetch(`${other}/me`, { headers: { cookie } })).text()).toBe('alice')
    await login.text()
  }
})

test('a slow request does not bring back a deleted field', async () => {
  const browse = async (url) => (await fetch(url, { headers: { cookie } })).text()
  const other = await served(application())
  const one = await served(application(() => browse(`${other}/leave`)))
  const cookie = (await fetch(`${one}/login`)).headers.get('set-cookie').split(';')[0]
  await browse(`${one}/slow`)
  expect([await browse(`${one}/me`), await browse(`${other}/me`)]).toEqual(['none', 'none'])
})
