/** A cart whose concurrent versions merge without losing a change. */
import { perField, union } from 'rotunda/client'

/**
 * Each added piece gets a unique id under `in`, and removing it lists that id under `out`. Both lists only grow, so
 * concurrent carts merge by union. A removed piece stays removed even if the other cart still has it, and a piece
 * added concurrently has a new id, so it stays.
 */
export const carts = { merge: perField({ in: union, out: union }) }

export const empty = { in: [], out: [] }

export const putIn = (cart, product) => ({ ...cart, in: [...cart.in, `${product} ${crypto.randomUUID()}`] })

export const takeOut = (cart, pieces) => ({ ...cart, out: [...new Set([...cart.out, ...pieces])] })

/** The ids of one product's pieces in the cart. */
export const piecesOf = (cart, product) =>
  cart.in.filter((piece) => piece.startsWith(`${product} `) && !cart.out.includes(piece))
