/** The calls of the cart. One node is enough for a write and for a read, so one that is cut off goes on serving. */
const ALONE = { r: 'one', w: 'one' }

/** Each call resolves with the cart in `value`. */
export function cartOf(db, user) {
  const carts = db.documents('carts', ALONE)
  const change = (operators) => carts.change(user, operators, { return: true })
  return {
    read: () => carts.get(user),
    putIn: (product) => change({ increment: { items: { [product]: 1 } } }),
    // With `increment: -1`, a double click on the last piece would leave -1, which swallows the next add.
    takeOneOut: (product) => carts.update(user, (cart) => withOneLess(cart, product)),
    takeOut: (product) => change({ set: { items: { [product]: null } } }),
    takeAllOut: () => change({ set: { items: null } }),
  }
}

function withOneLess(cart, product) {
  const { [product]: count = 0, ...items } = cart?.items ?? {}
  if (count > 1) items[product] = count - 1
  return { ...cart, items }
}
