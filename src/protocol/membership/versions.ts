/**
 * The wire and storage versions that the cluster uses, as one node sees it (see wire/versions.ts and
 * docs/internals/protocol.md).
 *
 * The wire version is the highest that all present members support. Members that are down count too, because they may
 * return at any time. It is never below this build's lowest: a member that last ran an older release returns upgraded, or
 * is refused. A peer never gets a version above the one in its handshake.
 *
 * The storage version rises in two steps, so that no row reaches a directory that is not marked for its version:
 *
 * 1. When all other members are connected and can read version v, a member records v in its directory and gossips v as
 *    its minimum. Builds that cannot read v can no longer start there.
 * 2. Rows are written in v once every present member has done so.
 */
import { FIRST, type SupportedVersions } from '../../formats/version-ranges.js'
import { isUnsupported } from '../../wire/versions.js'
import type { ClusterState, MemberFacts } from './state.js'
import { isAwaited, presentMembers } from './state.js'

export interface VersionsInUse {
  readonly wire: number
  readonly storage: number
}

export function speaksOf({ speaks }: Pick<MemberFacts, 'speaks'>): SupportedVersions {
  return speaks ?? FIRST
}

/** The `speaks` field of member facts. `recorded`: the directory's storage version. */
export function asFacts(speaks: SupportedVersions, recorded: number): { readonly speaks: SupportedVersions } {
  const { wire, storage } = speaks
  return { speaks: { wire, storage: { min: Math.max(storage.min, recorded), max: storage.max } } }
}

/** Leaves out reserved places, whose nodes negotiate versions when they join. */
function arrived(state: ClusterState): readonly MemberFacts[] {
  return presentMembers(state).filter((facts) => !isAwaited(facts))
}

/** `before`: the versions used until now. The storage version never falls. */
export function versionsInUse(
  state: ClusterState,
  own: SupportedVersions,
  before?: VersionsInUse,
): VersionsInUse {
  const others = arrived(state).map(speaksOf)
  const lowest = (of: (speaks: SupportedVersions) => number) => Math.min(of(own), ...others.map(of))
  return {
    wire: Math.max(
      own.wire.min,
      lowest(({ wire }) => wire.max),
    ),
    storage: Math.max(
      lowest(({ storage }) => storage.min),
      before?.storage ?? 0,
    ),
  }
}

/** True if a member last ran a release that this one does not link with. */
export function hasUnsupportedMember(state: ClusterState): boolean {
  return arrived(state).some((facts) => isUnsupported(speaksOf(facts).wire.max))
}

/** The storage version that every member's build could read, by its facts. */
export function readableByAll(state: ClusterState, own: SupportedVersions): number {
  return Math.min(own.storage.max, ...arrived(state).map((facts) => speaksOf(facts).storage.max))
}

/**
 * True if this node is the one that is too old or too new: more than half of the other members refuse it, and none has
 * accepted it. With fewer, they may be the incompatible ones.
 */
export function isIncompatibleNode(others: number, refusedBy: number, wasHeard: boolean): boolean {
  return !wasHeard && refusedBy * 2 > others
}
