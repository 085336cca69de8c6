// Closes a tenant, and later deletes all its keys. See docs/recipes/delete-tenant.md.
import { db } from './db.mjs'

export const closedTenants = db.atomic('closed-tenants') // TENANT → when it was closed
export const members = db.bucket('members') // TENANT/USER → …
/** Every other bucket whose keys begin with a tenant. */
const OWNED = [db.documents('tickets@grouped'), db.bucket('attachments'), db.atomic('counters')]
/** Longer than your narrow tokens last, and than any request or job that writes for a tenant. */
const WAIT_MS = 3_600_000

export const isClosed = async (tenant) => (await closedTenants.get(tenant)).found

async function logOutAll(tenant, sessions) {
  for await (const user of members.keys({ prefix: `${tenant}/` })) await sessions.destroyAllOf(user)
}

/** `sessions` is a session store whose `userOf` gives TENANT/USER. */
export async function closeTenant(tenant, sessions) {
  if (typeof tenant !== 'string' || !/^[^/]{1,200}$/.test(tenant))
    throw new TypeError('the name of a tenant has 1 to 200 characters, and no slash')
  await closedTenants.create(tenant, Date.now())
  await logOutAll(tenant, sessions)
}

async function erase(tenant, sessions) {
  // A login may have been under way when the tenant was closed. Only the members lead to its session, so they go last.
  await logOutAll(tenant, sessions)
  for (const bucket of [...OWNED, members]) await bucket.clear({ prefix: `${tenant}/` })
}

/** Returns the tenants whose keys are gone. */
export async function eraseClosedTenants(sessions) {
  const erased = []
  for await (const [tenant, closedMs] of closedTenants.entries()) {
    if (Date.now() < closedMs + WAIT_MS) continue
    await erase(tenant, sessions)
    erased.push(tenant)
  }
  return erased
}
