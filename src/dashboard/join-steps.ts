/** The shell commands that add a node. */
import type { ClusterJson } from '../common/status/cluster-json.js'
import { isUp } from '../diagnostics/members.js'

/** An invitation needs the cluster's own CA. */
export function joinSteps(
  flags: Readonly<Record<string, string | number | undefined>>,
  cluster: ClusterJson,
): [words: string, command: string][] {
  const given = Object.entries(flags).flatMap(([name, value]) =>
    value === undefined ? [] : `--${name} ${quoted(`${value}`)}`,
  )
  return cluster.condition?.hasClusterCa
    ? [
        ['On a member, make an invitation:', 'rotunda invite'],
        [
          'On the new machine, run the command that it prints, with these flags and that machine’s address:',
          `rotunda join INVITATION --address ADDRESS ${given.join(' ')}`,
        ],
        ['Start the node there:', 'systemctl enable --now rotunda'],
      ]
    : [
        [
          'On the new machine, with an empty directory and the other members’ settings in FILE:',
          `rotunda start ${given.join(' ')} --join ${quoted(peersOf(cluster))} --config FILE`,
        ],
      ]
}

function quoted(text: string): string {
  return /^[\w.,:[\]-]+$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`
}

/** The value of `--join` for a new node. */
function peersOf({ members }: ClusterJson): string {
  const up = members.filter((member) => isUp(member) && member.peerAddress !== '')
  return up
    .slice(0, 3)
    .map(({ peerAddress }) => peerAddress)
    .join()
}
