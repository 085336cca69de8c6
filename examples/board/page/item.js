/**
 * An item is `{ text: { value, at }, done: { value, at } }`. Each field has the time of its last edit, so concurrent
 * versions merge field by field: a tick and a new text both stay, and of two texts the later one.
 */
import { perField } from 'rotunda/client'

/** `perField` sorts its candidates, so all browsers break a tie in the same way. */
const latest = (fields) => fields.reduce((best, field) => (field.at > best.at ? field : best))

export const merge = perField({ text: latest, done: latest })

export const newItem = (text) => ({ text: { value: text, at: 0 }, done: { value: false, at: 0 } })

/** An edit is later than the one that it replaces, even if this clock is behind. */
export const edited = (item, field, value) => ({
  ...item,
  [field]: { value, at: Math.max(Date.now(), item[field].at + 1) },
})
