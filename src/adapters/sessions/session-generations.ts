/**
 * Why a `regenerate` of @fastify/session 11.2 holds, without an atomic write.
 *
 * That version keeps a session's key, and gives the session a new *generation*. A cookie is valid only for the stored one.
 * A save that was under way has the context of an earlier read, so it becomes a sibling of the regenerated record and
 * replaces nothing. Each record names the generations that it descends from, and a load ignores their versions:
 *
 *     A ─ regenerate ─ B (replaces A)        A ─ regenerate ─ B (replaces A)
 *      └─ save ─────── A                      └─ regenerate ─ C (replaces A)
 *     the session is B                       the session has ended
 *
 * Of two concurrent regenerates, either may come from a stolen cookie, and in a partition both succeed. So neither wins.
 * Where a majority can be reached, only one of them writes (session-claims.ts).
 *
 * An expired version leaves no trace, so a replaced sibling that lived longer would be the session again. The cluster
 * therefore holds a regenerated record beyond its expiry.
 */

export const METADATA = '__fastifySessionMetadata'

export interface Lineage {
  /** The last generations before this one. A sibling of a still earlier one ends the session. */
  readonly replaced: readonly string[]
  /** The cluster keeps the record for this long after the session's expiry. */
  readonly heldMs: number
}

const GENERATIONS_KEPT = 8
/** A partition may last this long, and the old cookie be used on its other side. */
const MARGIN_MS = 60 * 60 * 1_000

export function generationOf(id: string, data: object): string {
  return (data as { [METADATA]?: { generation?: string } })?.[METADATA]?.generation ?? id
}

/** An application's `merge` need not keep the plugin's field. */
export function inGeneration<Data extends object>(id: string, data: Data, generation: string): Data {
  return generationOf(id, data) === generation ? data : { ...data, [METADATA]: { generation } }
}

/** The lineage of what replaces `generation`. `lifeMs`: how long a concurrent save would live. */
export function lineageAfter(generation: string, before: Lineage | undefined, lifeMs: number): Lineage {
  return {
    replaced: [generation, ...(before?.replaced ?? [])].slice(0, GENERATIONS_KEPT),
    heldMs: Math.max(before?.heldMs ?? 0, Math.ceil(lifeMs) + MARGIN_MS),
  }
}

/** The versions of the generation that has replaced all others and outlasts them. Empty if there is no such generation. */
export function currentVersions<Version extends { value: { value: object; lineage?: Lineage | undefined } }>(
  id: string,
  versions: readonly Version[],
  endOf: (version: Version) => number,
): readonly Version[] {
  if (versions.length < 2) return versions
  const nameOf = ({ value }: Version) => generationOf(id, value.value)
  const prevails = (one: Version, other: Version) => {
    const { lineage } = one.value
    return lineage?.replaced.includes(nameOf(other)) && endOf(other) <= endOf(one) + lineage.heldMs
  }
  const last = versions.find((one) =>
    versions.every((other) => nameOf(other) === nameOf(one) || prevails(one, other)),
  )
  return last === undefined ? [] : versions.filter((version) => nameOf(version) === nameOf(last))
}
