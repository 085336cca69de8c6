/** The cart in examples/cart: by its page with two users where there is a browser, and by two clients anywhere. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { test } from 'node:test'
import { pathToFileURL } from 'node:url'
import { connect } from '../../../../src/client/node.js'
import { ROOT } from '../../../house/repository.js'
import { Browser, browserName, type Page } from '../../../support/model/browser.js'
import { freePorts } from '../../../support/processes/free-ports.js'
import { until } from '../../../support/processes/until.js'
import { started } from './started.js'

type Call = (product?: string) => Promise<{ value?: { items?: Record<string, number> } }>
type Cart = Record<'read' | 'putIn' | 'takeOneOut' | 'takeOut' | 'takeAllOut', Call>

const { cartOf } = await import(pathToFileURL(join(ROOT, 'examples/cart/page/cart.js')).href)

async function startCart(t: Parameters<typeof started>[0], env = {}): Promise<string> {
  const [port] = await freePorts(1)
  await started(t, 'cart', { PORT: String(port), ...env }, /The cart is at/)
  return `http://localhost:${port}`
}

async function line(url: string, isCut: boolean): Promise<{ nodes: { url: string }[] }> {
  const response = await fetch(`${url}/line?cut=${isCut}`, { method: 'POST' })
  return (await response.json()) as { nodes: { url: string }[] }
}

test("the page's calls, by two clients of different nodes", { timeout: 600_000 }, async (t) => {
  const url = await startCart(t)
  const { nodes } = await line(url, false)
  const post = (path: string, more: RequestInit) =>
    fetch(url + path, { method: 'POST', redirect: 'manual', ...more })
  const cookieFor = async (body: string) =>
    (await post('/sign-in', { body })).headers.get('Set-Cookie')?.split(';')[0]
  for (const wrong of ['name=anna&password=bananas', 'name=carl', ''])
    assert.equal(await cookieFor(wrong), undefined)
  assert.equal((await post('/token', {})).status, 401)
  const headers = { cookie: (await cookieFor('name=anna&password=apples'))! }
  const { token } = (await (await post('/token', { headers })).json()) as { token: string }
  const clients = await Promise.all(nodes.map((node) => connect(node.url, { token })))
  t.after(() => Promise.all(clients.map((client) => client.close())))
  const [laptop, phone] = clients.map((client) => cartOf(client, 'anna')) as [Cart, Cart]
  const seenBy = async (cart: Cart): Promise<number[]> => {
    const { value } = await cart.read()
    return ['milk', 'bread', 'olives'].map((product) => value?.items?.[product] ?? 0)
  }
  const bothSee = (wanted: number[]): Promise<void> =>
    until(`both see ${wanted}`, async () =>
      [await seenBy(laptop), await seenBy(phone)].every((seen) => String(seen) === String(wanted)),
    )

  await t.test('across a cut, what was put in stays, and what was taken out stays out', async () => {
    for (const product of ['milk', 'bread']) await laptop.putIn(product)
    await bothSee([1, 1, 0])
    await line(url, true)
    await Promise.all([
      phone.takeOut('milk'),
      phone.takeOut('bread'),
      phone.putIn('olives'),
      laptop.putIn('bread'),
    ])
    assert.deepEqual(await seenBy(laptop), [1, 2, 0])
    assert.deepEqual(await seenBy(phone), [0, 0, 1])
    await line(url, false)
    await bothSee([0, 1, 1])
  })

  await t.test('a double click on the last piece does not swallow the next add', async () => {
    await Promise.all([laptop.takeOneOut('bread'), laptop.takeOneOut('bread')])
    await laptop.putIn('bread')
    assert.deepEqual(await seenBy(laptop), [0, 1, 1])
    await laptop.putIn('bread')
    await bothSee([0, 2, 1])
  })

  await t.test('nor does taking the last piece out on both sides of a cut', async () => {
    await line(url, true)
    await Promise.all([laptop.takeOneOut('olives'), phone.takeOneOut('olives')])
    await Promise.all([laptop.takeOneOut('bread'), phone.putIn('bread'), phone.putIn('milk')])
    await line(url, false)
    await bothSee([1, 2, 0])
    await phone.putIn('olives')
    await bothSee([1, 2, 1])
  })
})

/** The numbers beside the products, in their order. */
const counts = (page: Page): Promise<string> =>
  page.run("[...document.querySelectorAll('.count')].map((one) => one.textContent).join('')")

const press = (page: Page, label: string): Promise<void> =>
  page.run(`document.querySelector('[aria-label="${label}"]').click()`)

async function signedIn(browser: Browser, url: string, name: string, password: string): Promise<Page> {
  const page = await browser.open(url)
  // The page is replaced on the way, which fails the question.
  const shows = (selector: string) =>
    page.run<boolean>(`document.querySelector('${selector}')?.hidden === false`).catch(() => false)
  await until('the form is shown', () => shows('#sign-in'))
  await page.run(`{
    const form = document.querySelector('#sign-in')
    form.elements.name.value = '${name}'
    form.elements.password.value = '${password}'
    setTimeout(() => form.requestSubmit())
  }`)
  await until(`${name} is signed in`, () => shows('#shop'))
  return page
}

/** What a page gets when it asks a node for carts with its own token, by each transport. */
const TRIES = `(async () => {
  const { open } = await import('/rotunda/client/browser.js')
  const { nodes } = await (await fetch('/line')).json()
  const token = async () => (await (await fetch('/token', { method: 'POST' })).json()).token
  const answers = []
  for (const transport of ['websocket', 'http']) {
    const db = open(nodes[1].url, { token, transport })
    const carts = db.documents('carts')
    const calls = [
      carts.get('ben'), carts.watch({ key: 'ben' }).next(),
      carts.get('anna'), carts.change('anna', { set: { items: null } }), carts.watch({ key: 'anna' }).next(),
      carts.watch().next(), carts.keys().next(), db.buckets().next(),
    ]
    answers.push((await Promise.all(calls.map((call) => call.then(() => 'ok', ({ code }) => code)))).join())
    await db.close()
  }
  return answers
})()`

test('its page, with two users whose tokens end every few seconds', { timeout: 600_000 }, async (t) => {
  const name = browserName()
  if (name === undefined) {
    t.skip('not run: there is no Chromium')
    return
  }
  const url = await startCart(t, { TOKEN_SECONDS: '3' })
  const browser = await Browser.start(name, (end) => t.after(end))
  // Another host name has other cookies.
  const other = await signedIn(browser, url.replace('localhost', '127.0.0.1'), 'ben', 'bananas')
  await until('Ben sees his cart', async () => (await counts(other)) === '000000000000')
  await press(other, 'Put cheese in')
  await signedIn(browser, url, 'anna', 'apples')
  const laptop = await browser.open(`${url}/?device=laptop`)
  const phone = await browser.open(`${url}/?device=phone`)
  const see = (left: string, right: string): Promise<void> =>
    until(`the laptop shows ${left} and the phone ${right}`, async () => {
      return (await counts(laptop)) === left && (await counts(phone)) === right
    })
  const pressLine = (): Promise<void> => laptop.run("document.querySelector('#line button').click()")

  await see('000000', '000000')
  await press(laptop, 'Put milk in')
  await press(laptop, 'Put milk in')
  await see('020000', '020000')
  await pressLine()
  await until('the phone hears that the line is cut', () =>
    phone.run("document.querySelector('.cut') !== null"),
  )
  await press(phone, 'Take milk out')
  await press(phone, 'Put lemons in')
  await press(laptop, 'Put bread in')
  await see('120000', '000001')
  await pressLine()
  await see('100001', '100001')
  for (const label of [
    'Take one of the bread out',
    'Take one of the bread out',
    'Put milk in',
    'Put bread in',
  ])
    await press(laptop, label)
  await see('110001', '110001')
  const own = `ok,ok,${Array(6).fill('FORBIDDEN')}`
  assert.deepEqual(await other.run(TRIES), [own, own])
  await until('Ben sees only his cheese', async () => (await counts(other)) === '001000001000')
  await see('110001', '110001')
})
