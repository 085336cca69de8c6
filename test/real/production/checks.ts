/** What must hold after each step of a cluster's life. */
import assert from 'node:assert/strict'
import { coreName, hostName } from '../../../src/common/core-names.js'
import type { ClusterJson, RingJson } from '../../../src/common/status/cluster-json.js'
import type { Finding } from '../../../src/diagnostics/finding.js'
import { type Deployment, journalOf } from './deployment.js'
import { CORES, type Machine } from './network.js'

const CURL = 'curl --silent --cacert ca.pem $([ ! -e node.pem ] || echo --cert node.pem --key node.key)'
const AS_ADMIN = '--header "Authorization: Bearer $(cat /etc/rotunda/admin.token)"'

/** Routes that give a caller with an admin token keys, values or names. */
const DATA_PATHS = [
  '/v1/kv/shop-orders/order-0',
  '/v1/kv/shop-orders',
  '/v1/atomic/shop-tickets/next',
  '/v1/explain/shop-orders/order-0',
  '/v1/buckets',
  '/v1/cluster',
  '/v1/cluster/usage',
  '/v1/cluster/backup/buckets',
  '/v1/tokens',
  '/metrics',
]

/** The doctor reports each of `expected`, and nothing else. */
export function checkDoctor(cluster: Deployment, expected: readonly RegExp[]): Promise<void> {
  return cluster.untilRight(async () => {
    const { stdout, stderr } = await cluster.hosts.at(-1)!.attempt('rotunda doctor --json')
    if (stdout === '' || stderr !== '') return `the doctor fails: ${stderr}`
    const problems = (JSON.parse(stdout).findings as Finding[])
      .map(({ problem }) => problem)
      .filter((problem) => !isOfOwnRestarts(cluster, problem))
    const isRight =
      problems.every((problem) => expected.some((one) => one.test(problem))) &&
      expected.every((one) => problems.some((problem) => one.test(problem)))
    return isRight
      ? undefined
      : `the doctor should find [${expected.join(', ')}], and finds:\n${problems.join('\n')}`
  })
}

/** A life of minutes has more restarts in an hour than planned work does. The doctor may count those, and no others. */
function isOfOwnRestarts({ hosts }: Deployment, problem: string): boolean {
  const [, name, count] = /^(\S+) \w+ restarting: (\d+) times in the last hour, last /.exec(problem) ?? []
  const host = hosts.find((each) => each.name === name)
  return host !== undefined && Number(count) < journalOf(host).split('ExecStart exited with').length
}

/** The same requests succeed with a token, so a refusal is not that of a wrong path. */
export async function checkClosed(cluster: Deployment, host: Machine): Promise<void> {
  const statuses = async (flags: string) => {
    const requests = DATA_PATHS.map((path) => `--output /dev/null ${cluster.urlOf(host)}${path}`).join(' ')
    const lines = await host.run(`${CURL} --write-out '%{http_code}\\n' ${flags} ${requests}`)
    return lines.split('\n').map((status, at) => `${status} ${host.name}${DATA_PATHS[at]}`)
  }
  const all = (status: number) => DATA_PATHS.map((path) => `${status} ${host.name}${path}`)
  assert.deepEqual(await statuses(''), all(401))
  assert.deepEqual(await statuses(AS_ADMIN), all(200))
}

export async function checkTlsOnly(host: Machine): Promise<void> {
  const { code } = await host.attempt(`curl --fail --silent http://${host.address}:7400/health/live`)
  assert.notEqual(code, 0, `${host.name} answers without TLS`)
}

/** Each host runs a process for each core, all are members, and each host owns its share of the partitions. */
export function checkShares(cluster: Deployment, coresOf = (_host: Machine) => CORES): Promise<void> {
  const { hosts, first } = cluster
  const wanted = hosts.flatMap((host) =>
    Array.from({ length: coresOf(host) }, (_, core) =>
      core === 0 ? host.name : coreName(host.name, core + 1),
    ),
  )
  const ask = async (path: string) =>
    JSON.parse(await first.run(`${CURL} --fail ${AS_ADMIN} ${cluster.urlOf(first)}${path}`))
  return cluster.untilRight(async () => {
    const { members, transfers }: ClusterJson = await ask('/v1/cluster')
    const found = members.filter(({ status }) => status !== 'removed')
    const names = found.map(({ name, status }) => (status === 'member' ? name : `${name} (${status})`))
    if (`${names.sort()}` !== `${wanted.sort()}`) return `the members are ${names}, and not ${wanted}`
    if (transfers > 0) return `${transfers} partitions still move`
    const ring: RingJson = await ask('/v1/cluster/ring')
    const owners = ring.partitions.map((list) => list.map((at) => ring.members[at]!.name))
    if (owners.some((list) => new Set(list.map((name) => hostName(name))).size !== ring.n))
      return 'a partition has its copies on too few hosts'
    const share = (ring.n * ring.q) / hosts.length
    for (const host of hosts) {
      const own = wanted.filter((name) => hostName(name) === host.name)
      const counts = own.map((name) => owners.filter((list) => list.includes(name)).length)
      // A member has its share to the partition. Its processes divide that only roughly.
      const isFair =
        Math.abs(counts.reduce((sum, count) => sum + count) - share) <= 1 &&
        Math.min(...counts) >= (0.75 * share) / own.length
      if (!isFair) return `${host.name} owns ${counts.join(' + ')} partitions, and its share is ${share}`
      const count =
        Number((await host.attempt('pgrep --count --uid rotunda --parent $(cat /run/rotunda.pid)')).stdout) +
        1
      if (count !== coresOf(host)) return `${host.name} runs ${count} processes`
    }
    return undefined
  })
}

/** No node has crashed unless it was killed, none has logged an error, and no stop guard has failed. */
export function checkJournal(host: Machine, killed: readonly Machine[] = []): void {
  const isBad = (line: string) => /^systemd: .* exited with (?!0$)|"level":"(error|fatal)"/.test(line)
  const kills = killed.filter((one) => one === host).map(() => 'systemd: ExecStart exited with 137')
  assert.deepEqual(journalOf(host).split('\n').filter(isBad), kills, `the journal of ${host.name}`)
}
