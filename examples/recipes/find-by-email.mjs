// Finds users by their e-mail address, and never gives one address to two users. See docs/recipes/find-by-email.md.
import { SKIP } from 'rotunda-client'
import { db } from './db.mjs'

export const users = db.atomic('users') // id → { email, … }
export const emails = db.atomic('emails') // address → id

const plainEmail = (text) => (typeof text === 'string' ? text.trim().toLowerCase().normalize() : '')

/** Checks only that the text can be a key. */
const isEmail = (email) => /^\P{Cs}{1,254}$/u.test(email)

/** Returns the user with their id, or undefined if nobody has the address. */
export async function findByEmail(text) {
  const email = plainEmail(text)
  if (!isEmail(email)) return undefined
  const pointer = await emails.get(email)
  if (!pointer.found) return undefined
  const user = await users.get(pointer.value)
  return plainEmail(user.value?.email) === email ? { ...user.value, id: pointer.value } : undefined
}

/** Returns false if another user has the address. After an error, call it again. */
export async function setEmail(id, text) {
  const email = plainEmail(text)
  if (!isEmail(email)) throw new TypeError('an address has 1 to 254 characters')
  while (true) {
    const owner = await freeIfUnused(email)
    if (owner !== undefined) return owner === id

    // Keep this order: read the user, create the pointer, write the user.
    const user = await users.get(id)
    if (!user.found) throw new Error(`there is no user ${id}`)
    const pointer = await emails.create(email, id)
    if (!pointer.written) continue
    if (!(await saveUser(id, user.version, { email }))) continue

    if (user.value.email) await freeIfUnused(plainEmail(user.value.email))
    return true
  }
}

/** Writes only if the user still has this version. Unlike `replace`, it keeps fields that a schema does not know. */
async function saveUser(id, version, fields) {
  const change = async (old) => ((await users.get(id)).version === version ? { ...old, ...fields } : SKIP)
  return !(await users.update(id, change)).skipped
}

/** Returns the id of the user who has the address. If nobody has it, deletes its pointer. */
export async function freeIfUnused(email) {
  while (true) {
    const pointer = await emails.get(email)
    if (!pointer.found) return undefined
    const user = await users.get(pointer.value)
    if (plainEmail(user.value?.email) === email) return pointer.value

    // The setEmail that created the pointer may only be slow. A new version of the user makes it start again.
    if (user.found && !(await saveUser(pointer.value, user.version, {}))) continue
    await emails.delete(email, { version: pointer.version })
    return undefined
  }
}

/** Run this after a restore. Returns the users who lose their address, because another has it too. */
export async function repairEmails() {
  const losers = []
  for await (const [id, { email }] of users.entries()) {
    if (!email || (await setEmail(id, email))) continue
    await users.update(id, (old) => (old ? { ...old, email: undefined } : SKIP))
    losers.push(id)
  }
  return losers
}
