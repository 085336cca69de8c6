/** The cart as one person sees it, through a client and a node of their own. */
import { open } from 'rotunda/client'
import { carts, empty, piecesOf, putIn, takeOut } from '/cart.js'

const PRODUCTS = ['bread', 'milk', 'cheese', 'tomatoes', 'olives', 'lemons']
/** One node is enough for a read and for a write: so one that is cut off goes on serving. */
const ALONE = { r: 'one', w: 'one' }

const copyOf = (template) => document.querySelector(template).content.firstElementChild.cloneNode(true)

export class Shopper {
  cart = empty
  #bucket
  #section = copyOf('#shopper')
  #rows = new Map()
  #last = Promise.resolve()

  constructor(name, node) {
    this.#bucket = open(node.url, { timeoutMs: 2_000 }).bucket('carts', carts)
    const section = this.#section
    section.dataset.node = node.name
    section.ariaLabel = `What ${name} sees`
    section.querySelector('.face').textContent = name[0]
    section.querySelector('h2').textContent = name
    section.querySelector('.at').textContent = `at ${node.name}`
    section.querySelector('a').href = `?shopper=${name.toLowerCase()}`
    section.querySelector('a').ariaLabel = `${name} in a tab of its own`
    section.querySelector('footer button').onclick = () => this.#change((cart) => takeOut(cart, cart.in))
    for (const product of PRODUCTS) section.querySelector('ul').append(this.#row(product))
    document.querySelector('main').append(section)
  }

  #row(product) {
    const row = copyOf('#product')
    row.querySelector('use').setAttribute('href', `/page/products.svg#${product}`)
    row.querySelector('.name').textContent = product
    const [less, more] = row.querySelectorAll('button')
    less.ariaLabel = `Take ${product} out`
    more.ariaLabel = `Put ${product} in`
    less.onclick = () => this.#change((cart) => takeOut(cart, piecesOf(cart, product).slice(-1)))
    more.onclick = () => this.#change((cart) => putIn(cart, product))
    row.onanimationend = () => row.classList.remove('news')
    this.#rows.set(product, row)
    return row
  }

  #change(change) {
    return this.#inTurn(async () => {
      const { value } = await this.#bucket.update('ours', (cart = empty) => change(cart), ALONE)
      this.#show(value)
    })
  }

  look() {
    return this.#inTurn(async () => {
      const { value = empty } = await this.#bucket.get('ours', { r: 'one' })
      for (const product of this.#show(value)) this.#rows.get(product).classList.add('news')
    })
  }

  /** Runs actions in order, so that each click builds on the one before. */
  #inTurn(work) {
    this.#last = this.#last.then(work).then(
      () => this.#section.classList.remove('away'),
      () => this.#section.classList.add('away'),
    )
    return this.#last
  }

  /** Returns the products whose count has changed. */
  #show(cart) {
    this.cart = cart
    const changed = []
    let total = 0
    for (const [product, row] of this.#rows) {
      const count = piecesOf(cart, product).length
      const shown = row.querySelector('.count')
      if (shown.textContent !== '' && shown.textContent !== String(count)) changed.push(product)
      shown.textContent = count
      row.classList.toggle('none', count === 0)
      row.querySelector('button').ariaDisabled = count === 0
      total += count
    }
    this.#section.querySelector('output').textContent = total === 1 ? '1 piece' : `${total} pieces`
    return changed
  }
}
