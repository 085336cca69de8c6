// The desired and the reported state of each device in a fleet. See docs/recipes/devices.md.
import { db } from './db.mjs'

export const fleet = db.documents('fleet') // CUSTOMER/DEVICE → { name, desired, reported, seenAt }

function checkedState(state) {
  if (typeof state !== 'object' || !state || Array.isArray(state)) throw new TypeError('a state is an object')
  return state
}

/** Only this call creates a device. */
export async function addDevice(key, name) {
  if (typeof name !== 'string') throw new TypeError('a device needs a name')
  await fleet.change(key, { set: { name } })
}

/** Rejects with NOT_FOUND for an unknown device. */
export async function configureDevice(key, desired) {
  await fleet.change(key, { replace: { desired: checkedState(desired) } }, { create: false })
}

/** Returns the configuration that the device should have, or undefined if the device was removed. */
export async function reportState(key, reported) {
  const change = { replace: { reported: checkedState(reported) }, set: { seenAt: Date.now() } }
  try {
    const { value } = await fleet.change(key, change, { create: false, return: true })
    return value.desired ?? {}
  } catch (error) {
    if (error.code !== 'NOT_FOUND') throw error
  }
}

export async function removeDevice(key) {
  await fleet.delete(key)
}

export async function removeDevicesOf(customer) {
  await fleet.clear({ prefix: `${customer}/` })
}
