// Changes several balances, all or none, and takes none below zero. See docs/recipes/transfer.md.
//
// A move first holds its amount in each account. One write to the move's record then decides it, and the holds are
// settled. Any process can finish a move that another has begun.
import { SKIP } from 'rotunda-client'
import { db } from './db.mjs'

export const accounts = db.atomic('accounts') // name → { free, holds: [id of a move] }
export const moves = db.atomic('moves') // id → { amounts, order, state }

/** A client's updates of one account wait for each other, which takes long in a rush. */
const IN_TURN = { timeoutMs: 60_000 }

function checkedName(name) {
  // Names become fields of an object, where a schema would drop __proto__.
  if (typeof name === 'string' && /^[^\p{Cc}\p{Cs}]{1,250}$/u.test(name) && name !== '__proto__') return name
  throw new TypeError('a name or id is a text of 1 to 250 characters, without control characters')
}

/** Leaves an account that exists as it is. */
export async function openAccount(name) {
  await accounts.create(checkedName(name), { free: 0, holds: [] })
}

/** A move between two accounts. */
export async function transfer(id, from, to, amount) {
  if (from === to || !(amount > 0)) throw new TypeError('a transfer needs two accounts and an amount above 0')
  return move(id, [
    [from, -amount],
    [to, amount],
  ])
}

/**
 * `pairs` has [account, amount] for each change. `order` is stored with the move.
 * Returns false if an account is missing or has too little. A repeat with the same id gets the same answer.
 */
export async function move(id, pairs, order) {
  const sums = new Map()
  for (const [name, amount] of pairs) {
    if (!Number.isInteger(amount) || Math.abs(amount) > 1e12)
      throw new TypeError('an amount is a whole number up to 1e12, and no text')
    sums.set(checkedName(name), (sums.get(name) ?? 0) + amount)
  }
  const record = { amounts: Object.fromEntries(sums), order, state: 'open' }
  if (sums.size === 0 || JSON.stringify(record).length > 20_000)
    throw new TypeError('the move is empty or too large')
  const { value: first = record } = await moves.create(checkedName(id), record)
  if (`${Object.entries(first.amounts).sort()}` !== `${[...sums].sort()}`)
    throw new Error(`another move has the id ${id}`)
  return finishMove(id)
}

/** Takes a negative amount out of the account at once. Returns whether the account has the move's hold. */
async function hold(id, name, amount) {
  async function withHold(account) {
    // Keep this order: read the account, read the move, write the account.
    if (!account || account.holds.includes(id) || (await moves.get(id)).value.state !== 'open') return SKIP
    if (amount < 0 && account.free + amount < 0) return SKIP
    return { ...account, free: account.free + Math.min(amount, 0), holds: [...account.holds, id] }
  }
  const { value } = await accounts.update(name, withHold, IN_TURN)
  return value?.holds.includes(id)
}

/** Ends the hold. A move that is done pays its positive amount in, and a refused one gives back what it took. */
async function settle(id, name, amount, isDone) {
  function withoutHold(account) {
    if (!account) return SKIP
    if (!account.holds.includes(id)) return account // not SKIP: the new version stops a slow hold
    const free = account.free + Math.max(isDone ? amount : -amount, 0)
    return { ...account, free, holds: account.holds.filter((one) => one !== id) }
  }
  await accounts.update(name, withoutHold, IN_TURN)
}

async function finishMove(id) {
  const amounts = Object.entries((await moves.get(id)).value.amounts).sort()
  let isCovered = true
  for (const [name, amount] of amounts) isCovered &&= await hold(id, name, amount)
  const state = isCovered ? 'done' : 'refused'
  const { value } = await moves.update(id, (old) => (old.state === 'open' ? { ...old, state } : SKIP))
  const isDone = value.state === 'done'
  for (const [name, amount] of amounts) await settle(id, name, amount, isDone)
  return isDone
}

/** Run this every minute. It finishes the moves of processes that have died, and returns the errors by move. */
export async function finishHeldMoves() {
  const errors = new Map()
  for await (const [, { holds }] of accounts.entries())
    for (const id of holds) await finishMove(id).catch((error) => errors.set(id, error))
  return errors
}

/** The order of a move that is done, or else undefined. */
export async function orderOf(id) {
  const { value } = await moves.get(id)
  return value?.state === 'done' ? value.order : undefined
}

/** Run this after a restore, while no move runs. Returns the accounts that are below zero. */
export async function repairAccounts() {
  const sums = new Map()
  for await (const name of accounts.keys()) sums.set(name, 0)
  for await (const [, { amounts, state }] of moves.entries()) {
    if (state !== 'done') continue
    for (const [name, amount] of Object.entries(amounts)) sums.set(name, (sums.get(name) ?? 0) + amount)
  }
  for (const [name, free] of sums) await accounts.update(name, (old) => ({ ...old, free, holds: [] }))
  return [...sums.keys()].filter((name) => sums.get(name) < 0)
}
