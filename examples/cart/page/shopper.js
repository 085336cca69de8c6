/** The cart as one person sees it, through a client and a node of their own. */
import { open } from 'rotunda/client'

const PRODUCTS = ['bread', 'milk', 'cheese', 'tomatoes', 'olives', 'lemons']

const copyOf = (template) => document.querySelector(template).content.firstElementChild.cloneNode(true)

export class Shopper {
  /** The count of each product in the cart. */
  items = {}
  #carts
  #section = copyOf('#shopper')
  #rows = new Map()

  constructor(name, node) {
    this.#carts = open(node.url, { timeoutMs: 2_000 }).documents('carts')
    const section = this.#section
    section.dataset.node = node.name
    section.ariaLabel = `What ${name} sees`
    section.querySelector('.face').textContent = name[0]
    section.querySelector('h2').textContent = name
    section.querySelector('.at').textContent = `at ${node.name}`
    section.querySelector('a').href = `?shopper=${name.toLowerCase()}`
    section.querySelector('a').ariaLabel = `${name} in a tab of its own`
    section.querySelector('footer button').onclick = () => this.#change({ set: { items: null } })
    for (const product of PRODUCTS) section.querySelector('ul').append(this.#row(product))
    document.querySelector('main').append(section)
  }

  #row(product) {
    const row = copyOf('#product')
    row.querySelector('use').setAttribute('href', `/page/products.svg#${product}`)
    row.querySelector('.name').textContent = product
    const [out, more] = row.querySelectorAll('button')
    out.ariaLabel = `Take ${product} out`
    more.ariaLabel = `Put ${product} in`
    out.onclick = () => this.#change({ set: { items: { [product]: null } } })
    more.onclick = () => this.#change({ increment: { items: { [product]: 1 } } })
    row.onanimationend = () => row.classList.remove('news')
    this.#rows.set(product, row)
    return row
  }

  /** One node is enough for a write and for a read, so one that is cut off goes on serving. */
  #change(change) {
    return this.#show(this.#carts.change('ours', change, { w: 'one', return: true }))
  }

  async look() {
    for (const row of await this.#show(this.#carts.get('ours', { r: 'one' }))) row.classList.add('news')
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
      row.querySelector('button').ariaDisabled = count === 0
      total += count
    }
    this.#section.querySelector('output').textContent = total === 1 ? '1 piece' : `${total} pieces`
    return changed
  }
}
