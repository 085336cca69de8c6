// Turns each customer's address from a text into an object, while the service runs. See docs/recipes/backfill.md.
import { z } from 'zod'
import { db } from './db.mjs'

const Address = z.object({ street: z.string(), city: z.string() })

/** The old field wins, since only the old release still writes it. */
function upgraded({ addressLine, ...customer }) {
  if (addressLine === undefined) return customer
  const [street, ...rest] = addressLine.split(', ')
  return { ...customer, address: { street, city: rest.join(', ') } }
}

/** Reads show each customer in the new form. */
export const customers = db.documents('customers', {
  schema: z.preprocess(upgraded, z.looseObject({ address: Address.optional() })),
})

/** It removes `addressLine`. Rejects with NOT_FOUND for an unknown customer. */
export async function setAddress(id, address) {
  await customers.change(id, { replace: { address: Address.parse(address) } }, { create: false })
}

/** Stores the new form of each customer. */
export async function backfill() {
  return await customers.migrate()
}
