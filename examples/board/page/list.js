/** The list: one key for each item. Rows are changed in place, so the focus and a text being typed stay. */
import { edited, merge, newItem } from './item.js'

/** The page may be opened while its nodes are down. */
const PATIENCE_MS = 3_600_000

const list = document.querySelector('#items')
const form = document.querySelector('form')
const problem = document.querySelector('#problem')
const rows = new Map()

/** Resolves with whether the write was acknowledged. */
async function saved(write) {
  try {
    await write
    problem.textContent = ''
    return true
  } catch (error) {
    problem.textContent = `That may not be saved (${error.code}). Are two nodes up?`
    return false
  }
}

class Row {
  element = document.querySelector('#item').content.firstElementChild.cloneNode(true)
  #done = this.element.querySelector('.done')
  #text = this.element.querySelector('.text')
  #item
  #isGone = false
  /** The text field holds something that is not saved yet. */
  #isDraft = false
  #writes = 0

  constructor(bucket, key) {
    const edit = async (field, value) => {
      const mine = edited(this.#item, field, value)
      this.#writes++
      // If somebody has removed the item meanwhile, the edit brings it back.
      const isSaved = await saved(bucket.update(key, (item = mine) => merge([item, mine])))
      this.#writes--
      if (isSaved) this.#item = merge([this.#item, mine])
      if (isSaved && this.#text.value === value) this.#isDraft = false
      this.#draw()
    }
    this.element.dataset.key = key
    this.element.querySelector('button').onclick = async () => {
      this.#isDraft = false
      if (await saved(bucket.delete(key))) this.#draw()
    }
    this.#done.onchange = () => edit('done', this.#done.checked)
    this.#text.oninput = () => (this.#isDraft = true)
    this.#text.onblur = () => this.#isDraft && edit('text', this.#text.value)
    this.#text.onkeydown = ({ key, isComposing }) => key === 'Enter' && !isComposing && this.#text.blur()
  }

  /** Takes the state that the mirror shows. The merge keeps own edits that it has not shown yet. */
  show(item) {
    this.#isGone = !item
    if (item) this.#item = merge([this.#item ?? item, item])
    this.#draw()
  }

  #draw() {
    if (this.#writes > 0) return
    this.#done.checked = this.#item.done.value
    if (this.#isDraft) return
    this.#text.value = this.#item.text.value
    if (!this.#isGone || !this.element.isConnected) return
    this.element.remove()
    rows.delete(this.element.dataset.key)
  }
}

export async function shoppingList(db) {
  const bucket = db.bucket('items', { merge })
  form.onsubmit = async (event) => {
    event.preventDefault()
    const text = form.text.value.trim()
    form.reset()
    // Keys begin with the time, which gives the list its order.
    const key = `${Date.now()}-${crypto.randomUUID()}`
    if (text && !(await saved(bucket.set(key, newItem(text))))) form.text.value ||= text
  }
  const items = await bucket.mirror({ timeoutMs: PATIENCE_MS })
  const draw = (key) => {
    if (items.has(key) && !rows.has(key)) {
      rows.set(key, new Row(bucket, key))
      const next = [...list.children].find(({ dataset }) => dataset.key > key)
      list.insertBefore(rows.get(key).element, next ?? null)
    }
    rows.get(key)?.show(items.get(key))
  }
  items.subscribe(draw)
  for (const key of items.keys()) draw(key)
  list.ariaBusy = false
  return items
}
