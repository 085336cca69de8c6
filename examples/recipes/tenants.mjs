// The server of a help desk, whose tenants each read only their own tickets. See docs/recipes/tenants.md.
import { SKIP } from 'rotunda-client'
import { db } from './db.mjs'

export const tickets = db.documents('tickets@grouped') // TENANT/ID → { status, due, … }

function prefixOf(tenant) {
  if (typeof tenant !== 'string' || !tenant) throw new TypeError('a tenant needs a name')
  if (tenant.includes('/')) throw new Error('a slash would put this tenant within another')
  return `${tenant}/`
}

function ticketKey(tenant, id) {
  if (!/^\d{1,10}$/.test(id)) throw new TypeError('the id of a ticket has 1 to 10 digits')
  return prefixOf(tenant) + String(id).padStart(10, '0')
}

/** A repeat leaves the ticket as it is. */
export async function addTicket(tenant, id, fields) {
  const ticket = { status: 'open', due: null, ...fields, tenant, id: String(id) }
  await tickets.update(ticketKey(tenant, id), (old) => (old ? SKIP : ticket))
}

/**
 * `changes` has fields that you have checked, such as { status: 'closed' } or { due: date.toISOString() }.
 * Returns false if the ticket was deleted.
 */
export async function saveTicket(tenant, id, changes) {
  const change = (old) => (old ? { ...old, ...changes, tenant, id: String(id) } : SKIP)
  return !(await tickets.update(ticketKey(tenant, id), change)).skipped
}

/** A token with which this user's browser can read the tickets of their tenant. */
export function tenantToken(user) {
  const allow = [{ bucket: 'tickets@grouped', prefix: prefixOf(user.tenant) }]
  return db.narrowToken({ subject: user.name, allow })
}
