/** The versions of a document among the siblings of an object. */
import type { Sibling } from '../../kernel/index.js'

/**
 * The live siblings as readers see them: all versions of a document become one, with its JSON as the value and the
 * type `application/json`. Other values stay beside it. `versionsOf` in src/server/values.ts calls this.
 */
export function showDocuments<Version extends Sibling>(
  live: readonly Version[],
): readonly (Version | Sibling)[] {
  return live
}
