/** Who is here: each browser keeps writing a value that expires, and mirrors those of all. */
import { newest } from 'rotunda/client'

export async function presence(db, me, show) {
  const people = db.bucket('people', { merge: newest })
  // The next beat makes up for one that fails.
  const beat = () => people.set(me.id, me, { ttlMs: 5_000 }).catch(() => {})
  beat()
  setInterval(beat, 1_500)
  // The page may be opened while its nodes are down.
  const here = await people.mirror({ wait: false })
  const draw = () => show([...here.values()])
  here.subscribe(draw)
  draw()
  return here
}
