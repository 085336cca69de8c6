/**
 * The JavaScript and TypeScript samples of the manual, each made into a program.
 *
 * A sample may use names that it does not declare. Such a name comes from an earlier sample of its page and language,
 * whose declaration is then copied in, or else from GIVEN. A sample that begins with `// name.mjs` is that file.
 * A sample that is only a part of a program gets the rest from frames.ts.
 */
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { transformSync } from 'esbuild'
import { lineAt, ROOT } from '../../../house/repository.js'
import { FRAMES } from './frames.js'

export interface Sample {
  readonly page: string
  /** Of its opening fence. */
  readonly line: number
  readonly code: string
  /** The name of its program, in a folder that its page has to itself. */
  readonly file: string
  readonly program: string
}

/** What the manual takes for granted. A sample with a new name of this kind needs a line here. */
export const GIVEN = `import strict from 'node:assert/strict'
import { once } from 'node:events'
import type { AddressInfo } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Express, Request } from 'express'
import type {} from 'express-session'
import { connect } from 'rotunda-client'
export { connect, newest, open, SKIP } from 'rotunda-client'

export type Cart = { items?: Record<string, number> }
export type Order = { id: string }
export const urls = process.env.ROTUNDA_URL!.split(',')
export const db = await connect(urls, { timeoutMs: 60_000 })
export const carts = db.documents<Cart>('shop')
export const accounts = db.documents<{ credits: number }>('accounts')
export const orders = db.bucket<Order>('orders')
export const order: Order = { id: '17' }
export const event = { id: 'event-1' }
export const user = 'alice'
export const userId = 'alice'
export const myId = '1'
export const myName = 'Ada'
export const label = 'a process'
export const secret = 'a secret of more than thirty-two characters'
export const lead = async (_signal: AbortSignal, _version: number) => console.log('leading')
export const req = { sessionID: 'a session' } as Request
declare module 'express-session' {
  interface SessionData { user: string; userId: string }
}

// For the frames.
export const assert: Record<'ok' | 'equal' | 'deepEqual', (...values: any[]) => void> = strict
export async function until(isMet: () => boolean) {
  for (const endMs = Date.now() + 60_000; !isMet(); await sleep(10)) assert.ok(Date.now() < endMs, 'never: ' + isMet)
}
export async function served(app: Express) {
  const server = app.listen(0, '127.0.0.1')
  await once(server, 'listening')
  return 'http://127.0.0.1:' + (server.address() as AddressInfo).port
}
export async function checkLogin(url: string) {
  await db.bucket('sessions').clear()
  const headers = { 'x-forwarded-proto': 'https' }
  const login = await fetch(url + '/login', { headers, redirect: 'manual' })
  await login.text()
  const cookie = login.headers.get('set-cookie')!.split(';')[0]!
  assert.equal(await (await fetch(url, { headers: { ...headers, cookie } })).text(), user)
  assert.equal(await db.bucket('sessions').count(), 1)
}
export const statusOf = (url: string) => async () => (await fetch(url)).status
export async function checkLimit(request: () => Promise<number>) {
  const counters = db.atomic('rate-limits')
  for await (const key of counters.keys()) await counters.delete(key)
  const statuses = await Promise.all(Array.from({ length: 7 }, request))
  assert.deepEqual([statuses.sort(), await counters.count()], [[200, 200, 200, 200, 200, 429, 429], 1])
}
`

/** The pages in a folder and below it. */
export function pagesIn(folder: string): string[] {
  return readdirSync(join(ROOT, folder), { recursive: true, encoding: 'utf8' })
    .filter((name) => name.endsWith('.md'))
    .map((name) => `${folder}/${name.replaceAll('\\', '/')}`)
    .sort()
}

export function pagesOfManual(): string[] {
  const pages = pagesIn('docs').filter((page) => !page.startsWith('docs/internals/'))
  return ['README.md', ...pages, 'native/packaging/README.md', 'native/packaging/client-readme.md']
}

interface Statement {
  readonly code: string
  readonly names: readonly string[]
}

const wordsIn = (code: string): string[] => code.match(/[A-Za-z_$][\w$]*/g) ?? []

/** The names that a statement declares. */
function declaredBy(code: string): string[] {
  const [, ...parts] =
    /^import (.*?) from |^(?:export )?(?:(?:const|let|await using) ([[{].*?[\]}](?= =)|[\w$]+)|(?:type|interface|class|(?:async )?function\*?) ([\w$]+))/s.exec(
      code,
    ) ?? []
  return wordsIn(parts.join(' ')).filter((word) => word !== 'type' && word !== 'as')
}

/** The words of the code that may be variables: not comments, strings or properties. */
function usedBy(code: string): string[] {
  return wordsIn(code.replace(/'.*?'|\/\/.*|(?<!\.\.)\.[\w$]+|[\w$]+(?=:)/g, ' '))
}

/** A top-level statement begins in the first column. */
function statementsOf(code: string): Statement[] {
  return code.split(/\n(?=[\w/])/).map((one) => ({ code: one, names: declaredBy(one) }))
}

const GIVEN_STATEMENTS: readonly Statement[] = [
  ...statementsOf(GIVEN)
    .filter(({ code }) => code.startsWith('export '))
    .flatMap(({ names }) => names),
  'connect',
  'newest',
  'open',
  'SKIP',
].map((name) => ({
  code: `import ${/^[A-Z][a-z]/.test(name) ? 'type ' : ''}{ ${name} } from '../given.mjs'`,
  names: [name],
}))

/** The latest earlier statements that declare what `own` uses, and those that they need in turn. */
function borrowed(own: readonly Statement[], earlier: readonly Statement[]): Statement[] {
  const taken = new Set(own)
  const isDeclared = (name: string) => [...taken].some(({ names }) => names.includes(name))
  const isOwn = (name: string) => own.some(({ names }) => names.includes(name))
  const usable = earlier.filter(({ code }) => !usedBy(code).some(isOwn))
  for (const { code } of taken)
    for (const name of usedBy(code)) {
      const found = usable.findLast(({ names }) => names.includes(name) && !names.some(isDeclared))
      if (found !== undefined) taken.add(found)
    }
  return earlier.filter((statement) => taken.has(statement))
}

export function textOf(page: string): string {
  return readFileSync(join(ROOT, page), 'utf8').replaceAll('\r\n', '\n')
}

/** Its frame imports `createElement`. */
const withoutJsx = (code: string): string =>
  transformSync(code, { loader: 'jsx', jsxFactory: 'createElement', jsxFragment: 'Fragment' }).code

export function samplesOf(page: string): Sample[] {
  const text = textOf(page)
  const values = GIVEN_STATEMENTS.filter(({ code }) => !code.startsWith('import type'))
  const earlier = { mjs: [...values], mts: [...GIVEN_STATEMENTS] }
  const fences = text.matchAll(/^( *)```(jsx?|ts)\n(.*?)^\1```/gms)
  return [...fences].map(({ 1: indent, 2: language, 3: indented, index }) => {
    const code = indented!.replace(new RegExp(`^${indent}`, 'gm'), '')
    const extension = language!.startsWith('t') ? 'mts' : 'mjs'
    const frame = FRAMES.find((one) => one.page === page && code.includes(one.text))
    const plain = language === 'jsx' ? withoutJsx(code) : code
    const framed = frame?.around(plain) ?? plain
    const named = /^\/\/ ([\w.-]+\.[cm]?[jt]s)\n/.exec(code)?.[1]
    const before = borrowed(statementsOf(framed), named ? values : earlier[extension])
    if (named === undefined) earlier[extension].push(...statementsOf(plain))
    const line = lineAt(text, index)
    const program = [...before.map((one) => one.code), framed].join('\n')
    return { page, line, code, file: named ?? `line-${line}.${extension}`, program }
  })
}
