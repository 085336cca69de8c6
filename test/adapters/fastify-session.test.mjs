import fastifyCookie from '@fastify/cookie'
import fastifySession from '@fastify/session'
import fastify from 'fastify'
import { RotundaStore } from 'rotunda/express-session'
import { expect, test } from 'vitest'
import { startedNode } from './node.mjs'

const node = await startedNode()

/** One process of an application. `during` runs in the middle of the requests that are slow. */
function application(during) {
  const app = fastify()
  app.register(fastifyCookie)
  app.register(fastifySession, {
    secret: 's'.repeat(32),
    store: new RotundaStore(node),
    cookie: { secure: false },
  })
  app.get('/login', async (request) => {
    await request.session.regenerate()
    request.session.user = 'alice'
    return 'hello'
  })
  app.get('/me', async ({ session }) => session.user ?? 'none')
  app.get('/logout', ({ session }) => session.destroy().then(() => 'bye'))
  app.get('/slow', during)
  app.get('/slow-reload', async (request) => {
    const said = await during()
    await request.session.reload()
    request.session.user = 'alice'
    return said
  })
  return app
}

test.each(['/slow', '/slow-reload'])('%s does not undo a logout in another process', async (path) => {
  const browse = async (app, url) => (await app.inject({ url, headers: { cookie } })).body
  const [one, other] = [0, 1].map(() => application(() => browse(other, '/logout')))
  const cookie = (await one.inject('/login')).headers['set-cookie'].split(';')[0]
  expect(await browse(other, '/me')).toBe('alice')
  expect(await browse(one, path)).toBe('bye')
  expect(await browse(one, '/me')).toBe('none')
})
