/** Who is here: each browser keeps writing a value that expires, and watches those of all. */
import { newest } from 'rotunda/client'
import { mirror } from './mirror.js'

export function presence(db, me, show) {
  const people = db.bucket('people', { merge: newest })
  // The next beat makes up for one that fails.
  const beat = () => people.set(me.id, me, { ttlMs: 5_000 }).catch(() => {})
  beat()
  setInterval(beat, 1_500)
  return mirror(people, (here) => show([...here.values()]))
}
