/**
 * The commands need nodes of a release that this one links with. A host gets the new command before its cluster is
 * upgraded, and older nodes leave out what a backup or a verdict relies on. So commands read a node's status here.
 */
import { isCoreName } from '../../common/core-names.js'
import type { ClusterJson, MemberJson } from '../../common/status/cluster-json.js'
import { joinNames } from '../../common/status/wording.js'
import { Fault } from '../../config/errors.js'
import { currentMembers, isAway } from '../../diagnostics/members.js'
import { isUnsupported, OLDEST_LINKED } from '../../wire/versions.js'
import { type HttpResponse, json } from './http.js'

/** Parses the answer to `GET /v1/cluster`. Throws Fault if it is an error, or if a member is too old. */
export function supportedCluster(answer: HttpResponse, url: URL): ClusterJson {
  const cluster = json<ClusterJson>(answer, url, ['self', 'members'])
  const problem = whyUnsupported(cluster)
  if (problem !== undefined) throw new Fault(problem)
  return cluster
}

/**
 * Takes the status of any release, so fields may be missing. The wire version in use decides: a node that cannot link
 * with an old member does not count it there.
 */
export function whyUnsupported({ versions, members = [], self, condition, waitsFor }: Partial<ClusterJson>) {
  // A node that has not joined yet uses no version. Callers say what it waits for.
  if (waitsFor != null) return undefined
  if (!isUnsupported(versions?.wire ?? 0)) return undefined
  const label = (member: MemberJson) => {
    const note = member.id === self ? condition?.build : isAway(member) && 'down'
    return note ? `${member.name} (${note})` : member.name
  }
  // A replacement that has not joined yet has no address and no versions.
  const old = currentMembers(members)
    .filter(({ name, address }) => address !== '' && !isCoreName(name))
    .filter(({ speaks }: Partial<MemberJson>) => isUnsupported(speaks?.wire[1] ?? 0))
    .map(label)
  const who = old.length > 1 ? `${joinNames(old)} run` : `${old[0] ?? 'the node'} runs`
  return `${who} a release before ${OLDEST_LINKED}, which this command does not support. Use the command of that release, or upgrade every member to ${OLDEST_LINKED} first`
}
