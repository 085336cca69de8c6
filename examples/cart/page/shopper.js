/** The cart as one device sees it, through a client and a node of its own. */
import { open } from 'rotunda/client'
import { cartOf } from './cart.js'

const PRODUCTS = ['bread', 'milk', 'cheese', 'tomatoes', 'olives', 'lemons']

const copyOf = (template) => document.querySelector(template).content.firstElementChild.cloneNode(true)

/** The client calls this for each connection, and again when the token has ended. */
async function token() {
  const response = await fetch('/token', { method: 'POST' })
  if (response.status === 401) location.reload()
  return (await response.json()).token
}

export class Shopper {
  /** The count of each product in the cart. */
  items = {}
  #cart
  #section = copyOf('#shopper')
  #rows = new Map()

  constructor(name, node, user) {
    this.#cart = cartOf(open(node.url, { token, timeoutMs: 2_000 }), user)
    const section = this.#section
    section.dataset.node = node.name
    section.ariaLabel = `What the ${name.toLowerCase()} shows`
    section.querySelector('.face').textContent = name[0]
    section.querySelector('h2').textContent = name
    section.querySelector('.at').textContent = `at ${node.name}`
    section.querySelector('a').href = `?device=${name.toLowerCase()}`
    section.querySelector('a').ariaLabel = `${name} in a tab of its own`
    section.querySelector('footer button').onclick = () => this.#show(this.#cart.takeAllOut())
    for (const product of PRODUCTS) section.querySelector('ul').append(this.#row(product))
    document.querySelector('main').append(section)
  }

  #row(product) {
    const row = copyOf('#product')
    row.querySelector('use').setAttribute('href', `/page/products.svg#${product}`)
    row.querySelector('.name').textContent = product
    const [out, less, more] = row.querySelectorAll('button')
    out.ariaLabel = `Take ${product} out`
    less.ariaLabel = `Take one of the ${product} out`
    more.ariaLabel = `Put ${product} in`
    out.onclick = () => this.#show(this.#cart.takeOut(product))
    less.onclick = () => this.#show(this.#cart.takeOneOut(product))
    more.onclick = () => this.#show(this.#cart.putIn(product))
    row.onanimationend = () => row.classList.remove('news')
    this.#rows.set(product, row)
    return row
  }

  async look() {
    for (const row of await this.#show(this.#cart.read())) row.classList.add('news')
  }

  /** Shows the result of a call. Resolves with the rows whose count has changed. */
  async #show(call) {
    const read = await call.catch(() => undefined)
    this.#section.classList.toggle('away', read === undefined)
    if (read !== undefined) this.items = read.value?.items ?? {}
    const changed = []
    let total = 0
    for (const [product, row] of this.#rows) {
      const count = this.items[product] ?? 0
      const shown = row.querySelector('.count')
      if (shown.textContent !== '' && shown.textContent !== String(count)) changed.push(row)
      shown.textContent = count
      row.classList.toggle('none', count === 0)
      for (const button of row.querySelectorAll('button:not(:last-child)')) button.ariaDisabled = count === 0
      total += count
    }
    this.#section.querySelector('output').textContent = total === 1 ? '1 piece' : `${total} pieces`
    return changed
  }
}
