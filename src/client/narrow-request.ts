/** Asks for a narrow token in a cluster that may have nodes of 0.10.0, which refuse the field `atomic` of an entry. */
import { RotundaError } from './errors.js'

/** Their refusal has no reason, so only its text tells it from other mistakes. */
const REFUSED_BY_OLD_NODE = 'takes bucket, key, prefix and write, not "atomic"'

type Answer = Readonly<Record<string, unknown>>

/** Until all members are upgraded, every entry covers both kinds of keys. So the field can be left out until then. */
export async function askForToken(
  allow: readonly { readonly atomic?: boolean }[],
  ask: (allow: readonly object[]) => Promise<Answer>,
): Promise<Answer> {
  for (;;) {
    try {
      return await ask(allow)
    } catch (error) {
      const isOld = error instanceof RotundaError && error.message.includes(REFUSED_BY_OLD_NODE)
      if (!isOld || allow.some(({ atomic = false }) => typeof atomic !== 'boolean')) throw error
    }
    const answer = await ask(allow.map(({ atomic: _, ...entry }) => entry))
    // The last member may have been upgraded between the two requests. This token then covers the wrong keys.
    if (answer.separatesAtomic !== true) return answer
  }
}
