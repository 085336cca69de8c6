// Profiles of which no two share an address or a handle. See docs/recipes/unique-fields.md.
import { SKIP } from 'rotunda-client'
import { db } from './db.mjs'

export const profiles = db.atomic('profiles') // id → { email, handle, … }
const claims = db.atomic('claims') // FIELD/VALUE → id

const plainValue = (text) => text?.trim().toLowerCase().normalize() || undefined

/**
 * Returns the field whose value is taken, or undefined if all are saved. After an error, call it again.
 * '' or null removes a field, and undefined leaves it alone.
 */
export async function setUnique(id, form) {
  const { email, handle } = form instanceof FormData ? Object.fromEntries(form) : form
  const given = Object.entries({ email, handle }).filter(([, text]) => text !== undefined)
  const fields = Object.fromEntries(given.map(([field, text]) => [field, plainValue(text)]))
  again: while (true) {
    const profile = await profiles.get(id)
    if (!profile.found) throw new Error(`there is no profile ${id}`)
    for (const [field, value] of Object.entries(fields)) {
      if (value === undefined) continue
      const key = `${field}/${value}`
      const claim = await claims.create(key, id)
      if (claim.written) continue
      const other = claim.value === id ? undefined : await profiles.get(claim.value)
      if (plainValue(other?.value?.[field]) === value) return field

      // The call that made the claim may only be slow. A new version of its profile makes it start again.
      if (other?.found && !(await saveProfile(claim.value, other.version, {}))) continue again
      if (!(await claims.replace(key, id, { version: claim.version })).written) continue again
    }
    if (await saveProfile(id, profile.version, fields)) return undefined
  }
}

/** Writes only if the profile still has this version. Unlike `replace`, it keeps fields that a schema does not know. */
async function saveProfile(id, version, fields) {
  const change = async (old) => ((await profiles.get(id)).version === version ? { ...old, ...fields } : SKIP)
  return !(await profiles.update(id, change)).skipped
}

/**
 * Run this after a restore, for each unique field.
 * Returns the profiles that lose the field, because another has its value too.
 */
export async function repairClaims(field) {
  const losers = []
  for await (const [id, profile] of profiles.entries()) {
    const value = profile[field]
    if (!value || (await setUnique(id, { [field]: value })) === undefined) continue
    await profiles.update(id, (old) => (old ? { ...old, [field]: undefined } : SKIP))
    losers.push(id)
  }
  return losers
}
