/** The steps of a cluster's life in which hosts leave, return and are replaced. */
import assert from 'node:assert/strict'
import { type Deployment, journalOf } from './deployment.js'
import { filledIn, MANUAL } from './manual.js'
import type { Machine } from './network.js'

/** The host of `init` has no other member in its `join`. */
export async function leaveAndReturn(cluster: Deployment): Promise<void> {
  const [host, other] = cluster.hosts as [Machine, Machine]
  await host.run(MANUAL.leave)
  const invitation = await other.run(MANUAL.invite)
  const commands = filledIn(
    filledIn(MANUAL.join, 'rotunda join INVITATION', invitation),
    '10.0.0.2',
    host.address,
  )
  const loopback = await host.attempt(`${invitation} --address 127.0.0.1 --dir elsewhere`)
  assert.match(loopback.stderr, /cannot reach 127\.0\.0\.1.*was not used/)
  assert.match(await host.run(commands), /is set up to join the cluster/)
  await cluster.untilJoined(host)
}

/** The last host dies and is replaced under its name. It comes back while its successor is stopped. */
export async function returnOfReplaced(cluster: Deployment, number: number): Promise<void> {
  const old = cluster.hosts.pop()!
  const untilDown = () =>
    cluster.untilRight(async () => {
      const { members } = JSON.parse(await cluster.first.run('rotunda status --json'))
      const { liveness } = members.findLast(({ name }: Machine) => name === old.name)
      return liveness === 'up' ? `${old.name} is still up` : undefined
    })
  await old.run('systemctl stop rotunda')
  await untilDown()
  const successor = await cluster.invite(number, old.name)
  await cluster.untilHealthy(successor, 'settled')
  await successor.run(`rotunda ok-to-stop ${old.name} --wait; systemctl stop rotunda`)
  await untilDown()
  // The second start finds the directory that the first has emptied.
  for (const starts of [1, 2]) {
    await old.run('systemctl restart rotunda')
    await cluster.untilRight(async () => {
      const refusals = journalOf(old).match(/^rotunda: .*no other host takes its place unasked/gm) ?? []
      return refusals.length >= starts ? undefined : `${old.name} was not refused:\n${journalOf(old)}`
    })
  }
  await old.destroy()
  await successor.run('systemctl start rotunda')
  await cluster.untilHealthy(successor, 'ready')
  assert.doesNotMatch(journalOf(successor), /"event":"set-aside"/)
}
