// Turns each customer's address from a text into an object, while the service runs. See docs/recipes/backfill.md.
import { SKIP } from 'rotunda-client'
import { db } from './db.mjs'

export const customers = db.documents('customers')

function parseAddress(line) {
  const [street, ...rest] = line.split(', ')
  return { street, city: rest.join(', ') }
}

/** Reads the address of a customer in the old or the new form. */
export function addressOf({ address, convertedAddress, addressLine }) {
  return address ?? convertedAddress ?? (addressLine && parseAddress(addressLine))
}

/** Rejects with NOT_FOUND for an unknown customer. */
export async function setAddress(id, address) {
  if (typeof address?.city !== 'string') throw new TypeError('an address needs a city')
  const change = { replace: { address }, set: { addressLine: null, convertedAddress: null } }
  await customers.change(id, change, { create: false })
}

/** Leaves the field `address` alone: in a network partition, it cannot see one that the customer has just saved. */
function converted(customer) {
  if (customer?.addressLine === undefined) return SKIP // erased or converted since it was listed
  const { addressLine, ...rest } = customer
  return { ...rest, convertedAddress: parseAddress(addressLine) }
}

/** Returns the number of customers that it found in the old form. */
export async function backfill() {
  let found = 0
  for await (const [id, customer] of customers.entries()) {
    if (customer.addressLine === undefined) continue
    found++
    await customers.update(id, converted).catch((error) => {
      if (error.code !== 'DOCUMENT_CHANGED') throw error // erased since it was read
    })
  }
  return found
}
