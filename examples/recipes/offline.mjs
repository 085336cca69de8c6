// A list in a web page that takes changes without a network, and merges them later. See docs/recipes/offline.md.
import { db } from './db.mjs'

/** Of the list's methods, only `sync` needs a network. */
export function openList(key) {
  const lists = db.documents('lists') // key → { entries }
  const prefix = `lists/${encodeURIComponent(key)}/`

  // Each entry has its own item in localStorage, so that two tabs never overwrite each other.
  const keep = (entry) => localStorage.setItem(prefix + entry.id, JSON.stringify(entry))
  const kept = () =>
    Object.keys(localStorage)
      .filter((name) => name.startsWith(prefix))
      .map((name) => JSON.parse(localStorage.getItem(name)))

  return {
    add(text) {
      if (typeof text !== 'string' || text.length > 1_000)
        throw new TypeError('an item is a text of up to 1,000 characters')
      keep({ id: crypto.randomUUID(), text, at: Date.now() })
    },

    remove(item) {
      if (kept().some(({ id }) => id === item.id)) keep({ id: crypto.randomUUID(), removes: item.id })
    },

    /** The items that were not removed, oldest first. */
    items() {
      const entries = kept()
      const removed = new Set(entries.map((entry) => entry.removes))
      return entries.filter((entry) => !entry.removes && !removed.has(entry.id)).sort((a, b) => a.at - b.at)
    },

    /** Fetches the entries of other devices, and sends those that the cluster lacks. */
    async sync() {
      const stored = (await lists.get(key)).value?.entries ?? []
      for (const entry of stored) keep(entry)
      const ids = new Set(stored.map((entry) => entry.id))
      const unsent = kept().filter((entry) => !ids.has(entry.id))
      if (unsent.length > 0) await lists.change(key, { add: { entries: unsent } })
    },
  }
}

/** Calls show(items, error) after each attempt. Without an error, the earlier changes are in the cluster. */
export async function keepInSync(list, show) {
  while (true) {
    const error = await list.sync().catch((error) => error)
    show(list.items(), error)
    await new Promise((resolve) => setTimeout(resolve, 5_000))
  }
}
