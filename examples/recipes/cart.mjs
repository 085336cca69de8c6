// A cart that takes double clicks, several tabs and retries, and orders each piece once. See docs/recipes/cart.md.
import { SKIP } from 'rotunda-client'
import { db } from './db.mjs'

export const carts = db.documents('carts') // user → { pieces: [{ id, product }], orderNumber }
export const orders = db.atomic('orders') // USER/NUMBER → pieces

export async function putIn(user, product) {
  if (typeof product !== 'string' || !product || product.length > 100)
    throw new TypeError('a product has 1 to 100 characters')
  await carts.change(user, { add: { pieces: [{ id: crypto.randomUUID(), product }] } })
}

export async function takeOut(user, piece) {
  // Removals merge, so this needs no majority of the cart's owners.
  await removePieces(user, [piece], {}, { rerun: false })
}

/** Compares ids, since a schema may show a piece otherwise than it is stored. */
async function removePieces(user, gone, fields, options) {
  const stays = (piece) => !gone.some(({ id }) => id === piece.id)
  const change = (cart) => (cart ? { ...cart, ...fields, pieces: cart.pieces?.filter(stays) } : SKIP)
  await carts.update(user, change, options).catch((error) => {
    if (error.code !== 'DOCUMENT_CHANGED') throw error // deleted since it was read
  })
}

/** A second click, tab or retry finds the order of the first. So never delete the latest orders of a user. */
export async function checkOut(user) {
  const { pieces = [], orderNumber = 1 } = (await carts.get(user)).value ?? {}
  // The cart's number can be behind, after a slow checkout or if the cart was deleted. Such orders are passed over.
  for (let number = orderNumber; pieces.length > 0; number++) {
    const order = await orders.create(`${user}/${number}`, pieces)
    const bought = order.written ? pieces : order.value
    await removePieces(user, bought, { orderNumber: number + 1 })
    if (bought.some(({ id }) => pieces.some((piece) => piece.id === id))) return
  }
}
