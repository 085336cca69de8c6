/** The list: one document `{ text, done }` for each item. Rows are changed in place, so the focus and a text being typed stay. */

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

  constructor(bucket, key) {
    const edit = async (field, value) => {
      const before = this.#item
      // If the item was removed meanwhile, the edit brings it back.
      const set = { ...(this.#isGone && before), [field]: value }
      const isSaved = await saved(bucket.change(key, { set }))
      if (isSaved && this.#text.value === value) this.#isDraft = false
      // Otherwise the mirror has still to show the edit.
      if (!isSaved || this.#item !== before) this.#draw()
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

  /** Takes the state that the mirror shows. */
  show(item) {
    this.#isGone = !item
    if (item) this.#item = item
    this.#draw()
  }

  #draw() {
    this.#done.checked = this.#item.done
    if (this.#isDraft) return
    this.#text.value = this.#item.text
    if (!this.#isGone || !this.element.isConnected) return
    this.element.remove()
    rows.delete(this.element.dataset.key)
  }
}

export async function shoppingList(db) {
  const bucket = db.documents('items')
  /** A new item whose write has failed, but may have happened. Sent again, it keeps its key, or it might be listed twice. */
  let unsaved
  form.onsubmit = async (event) => {
    event.preventDefault()
    const text = form.text.value.trim()
    form.reset()
    if (!text) return
    // Keys begin with the time, which gives the list its order.
    const key = unsaved?.text === text ? unsaved.key : `${Date.now()}-${crypto.randomUUID()}`
    unsaved = undefined
    if (await saved(bucket.change(key, { set: { text, done: false } }))) return
    unsaved = { key, text }
    form.text.value ||= text
  }
  // The page may be opened while its nodes are down.
  const items = await bucket.mirror({ wait: false })
  const draw = (key) => {
    // A tick that comes just after a removal makes a document without a text.
    const item = items.get(key)?.text === undefined ? undefined : items.get(key)
    if (item && !rows.has(key)) {
      rows.set(key, new Row(bucket, key))
      const next = [...list.children].find(({ dataset }) => dataset.key > key)
      list.insertBefore(rows.get(key).element, next ?? null)
    }
    rows.get(key)?.show(item)
  }
  items.subscribe(draw)
  items.subscribeToStatus(() => (list.ariaBusy = !items.isComplete))
  return items
}
