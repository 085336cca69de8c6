/** A stand-in for the sign-in of a real shop: two users, and sessions in memory. */
import { randomUUID } from 'node:crypto'

const PASSWORDS = new Map([
  ['anna', 'apples'],
  ['ben', 'bananas'],
])
const MAX_FORM_CHARS = 1_000
const COOKIE = 'Path=/; HttpOnly; SameSite=Strict'

const sessions = new Map()
const sessionOf = ({ headers }) => /(?:^|; )cart-session=([\w-]+)/.exec(headers.cookie ?? '')?.[1]

/** The name of the user who is signed in, or null. */
export function userOf(request) {
  return sessions.get(sessionOf(request)) ?? null
}

export async function signIn(request, response) {
  let text = ''
  for await (const chunk of request) text = (text + chunk).slice(0, MAX_FORM_CHARS)
  const form = new URLSearchParams(text)
  if (PASSWORDS.get(form.get('name')) !== form.get('password'))
    return response.writeHead(303, { Location: '/?refused' }).end()
  const session = randomUUID()
  sessions.set(session, form.get('name'))
  response.writeHead(303, { Location: '/', 'Set-Cookie': `cart-session=${session}; ${COOKIE}` }).end()
}

/** Narrow tokens that the browser has already work until they end. */
export function signOut(request, response) {
  sessions.delete(sessionOf(request))
  response.writeHead(303, { Location: '/', 'Set-Cookie': `cart-session=; Max-Age=0; ${COOKIE}` }).end()
}
