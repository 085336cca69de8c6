/** The cart in examples/cart: by its page in two tabs where there is a browser, and by two clients anywhere. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { test } from 'node:test'
import { pathToFileURL } from 'node:url'
import { connect } from '../../src/client/node.js'
import { freePorts } from '../cluster/free-ports.js'
import { until } from '../cluster/until.js'
import { ROOT } from '../house/repository.js'
import { Browser, browserName, type Page } from '../model/browser.js'
import { started } from './started.js'

type Call = (product?: string) => Promise<{ value?: { items?: Record<string, number> } }>
type Cart = Record<'read' | 'putIn' | 'takeOneOut' | 'takeOut' | 'takeAllOut', Call>

const { cartOf } = await import(pathToFileURL(join(ROOT, 'examples/cart/page/cart.js')).href)

async function startCart(t: Parameters<typeof started>[0]): Promise<string> {
  const [port] = await freePorts(1)
  await started(t, 'cart', { PORT: String(port) }, /The cart is at/)
  return `http://localhost:${port}`
}

async function line(url: string, isCut: boolean): Promise<{ nodes: { url: string }[] }> {
  const response = await fetch(`${url}/line?cut=${isCut}`, { method: 'POST' })
  return (await response.json()) as { nodes: { url: string }[] }
}

test("the page's calls, by two clients of different nodes", { timeout: 60_000 }, async (t) => {
  const url = await startCart(t)
  const { nodes } = await line(url, false)
  const clients = await Promise.all(nodes.map((node) => connect(node.url, { direct: false })))
  t.after(() => Promise.all(clients.map((client) => client.close())))
  const [anna, ben] = clients.map(cartOf) as [Cart, Cart]
  const seenBy = async (cart: Cart): Promise<number[]> => {
    const { value } = await cart.read()
    return ['milk', 'bread', 'olives'].map((product) => value?.items?.[product] ?? 0)
  }
  const bothSee = (wanted: number[]): Promise<void> =>
    until(`both see ${wanted}`, async () =>
      [await seenBy(anna), await seenBy(ben)].every((seen) => String(seen) === String(wanted)),
    )

  await t.test('across a cut, what was put in stays, and what was taken out stays out', async () => {
    for (const product of ['milk', 'bread']) await anna.putIn(product)
    await bothSee([1, 1, 0])
    await line(url, true)
    await Promise.all([ben.takeOut('milk'), ben.takeOut('bread'), ben.putIn('olives'), anna.putIn('bread')])
    assert.deepEqual(await seenBy(anna), [1, 2, 0])
    assert.deepEqual(await seenBy(ben), [0, 0, 1])
    await line(url, false)
    await bothSee([0, 1, 1])
  })

  await t.test('a double click on the last piece does not swallow the next add', async () => {
    await Promise.all([anna.takeOneOut('bread'), anna.takeOneOut('bread')])
    await anna.putIn('bread')
    assert.deepEqual(await seenBy(anna), [0, 1, 1])
    await anna.putIn('bread')
    await bothSee([0, 2, 1])
  })

  await t.test('nor does taking the last piece out on both sides of a cut', async () => {
    await line(url, true)
    await Promise.all([anna.takeOneOut('olives'), ben.takeOneOut('olives')])
    await Promise.all([anna.takeOneOut('bread'), ben.putIn('bread'), ben.putIn('milk')])
    await line(url, false)
    await bothSee([1, 2, 0])
    await ben.putIn('olives')
    await bothSee([1, 2, 1])
  })
})

/** The numbers beside the products, in their order. */
const counts = (page: Page): Promise<string> =>
  page.run("[...document.querySelectorAll('.count')].map((one) => one.textContent).join('')")

const press = (page: Page, label: string): Promise<void> =>
  page.run(`document.querySelector('[aria-label="${label}"]').click()`)

test('its page, in two tabs', { timeout: 60_000 }, async (t) => {
  const name = browserName()
  if (name === undefined) {
    t.skip('not run: there is no Chromium')
    return
  }
  const url = await startCart(t)
  const browser = await Browser.start(name, (end) => t.after(end))
  const anna = await browser.open(`${url}/?shopper=anna`)
  const ben = await browser.open(`${url}/?shopper=ben`)
  const see = (annas: string, bens: string): Promise<void> =>
    until(`Anna sees ${annas} and Ben ${bens}`, async () => {
      return (await counts(anna)) === annas && (await counts(ben)) === bens
    })
  const pressLine = (): Promise<void> => anna.run("document.querySelector('#line button').click()")

  await see('000000', '000000')
  await press(anna, 'Put milk in')
  await press(anna, 'Put milk in')
  await see('020000', '020000')
  await pressLine()
  await until('Ben hears that the line is cut', () => ben.run("document.querySelector('.cut') !== null"))
  await press(ben, 'Take milk out')
  await press(ben, 'Put lemons in')
  await press(anna, 'Put bread in')
  await see('120000', '000001')
  await pressLine()
  await see('100001', '100001')
  for (const label of [
    'Take one of the bread out',
    'Take one of the bread out',
    'Put milk in',
    'Put bread in',
  ])
    await press(anna, label)
  await see('110001', '110001')
})
