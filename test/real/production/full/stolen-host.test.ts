/** Replaces the keys of a stolen host by hand, as in docs/reference/manual-rotation.md, while a client writes. */
import { cpSync } from 'node:fs'
import { needing } from '../../../support/needing.js'
import { LAUNCHER } from '../../../support/processes/run.js'
import { checkJournal } from '../checks.js'
import { Deployment, journalOf } from '../deployment.js'
import { MANUAL } from '../manual.js'
import { canMakeMachines, NEEDS, Network } from '../network.js'

/** It has one line in `writes` for each attempt, and tries the hosts in turn, as a client does. */
const CLIENT = `(while sleep 0.3; do
  for host in 1 3 4; do
    curl --fail --silent --cacert trusted.pem --header "Authorization: Bearer $(cat shop.token)" \\
      --request PUT --data 1 https://10.0.0.$host:7400/v1/kv/carts/$RANDOM && echo ok >>writes && continue 2
  done
  echo failed >>writes
done &>/dev/null &)`

needing(NEEDS, canMakeMachines())(
  'a stolen disk opens nothing after the steps, and no write fails',
  async (t) => {
    t.timeout(30 * 60_000)
    const network = await Network.create()
    t.teardown(() => network.end())
    const cluster = await Deployment.prepare(network)
    await cluster.init(LAUNCHER)
    const { desk, first } = cluster
    const onAll = async (commands: string) => {
      for (const host of cluster.hosts) await host.run(commands)
    }
    const settled = async () => {
      for (const host of cluster.hosts) await cluster.untilHealthy(host, 'settled')
    }
    await settled()
    desk.write('shop.token', await first.run('rotunda token create shop --scope write=carts'))
    desk.write('trusted.pem', first.read('/etc/rotunda/ca.pem'))
    await desk.run(CLIENT)

    const stolen = cluster.hosts[1]!
    cpSync(stolen.path('/etc/rotunda'), first.path('stolen'), { recursive: true })
    const invited = await first.run('rotunda invite --secret-file stolen/secret')
    await cluster.lose(stolen)
    for (const host of cluster.hosts)
      await cluster.untilRight(async () =>
        /^n2 .* down /m.test((await host.attempt('rotunda status')).stdout) ? undefined : 'n2 is not down',
      )
    await cluster.invite(4, 'n4', '--replace n2')
    await settled()

    await desk.run(MANUAL.newSecret)
    for (const host of cluster.hosts) host.write('new-secret', desk.read('new-secret'))
    for (const round of [MANUAL.addKey, MANUAL.signWithKey, MANUAL.dropKey]) {
      await onAll(round)
      await cluster.rollingRestart()
    }
    const refusal = async (command: string) => (await first.attempt(command)).stderr
    t.regex(await refusal(`${invited} --name thief --dir thief`), /The invitation is unknown/)

    await first.run(MANUAL.newCa)
    for (const host of cluster.hosts.slice(1))
      cpSync(first.path('new'), host.path('new'), { recursive: true })
    for (const step of [MANUAL.trustBothCas, MANUAL.signWithNewCa, MANUAL.dropOldCa]) {
      const renewals = () => cluster.hosts.map((host) => journalOf(host).split('certificate-renewed').length)
      const before = renewals()
      await onAll(step)
      // The client's file must not be empty for a moment.
      desk.write('next.pem', first.read('/etc/rotunda/ca.pem'))
      await desk.run('mv next.pem trusted.pem')
      await cluster.untilRight(async () =>
        renewals().every((count, at) => count >= before[at]! + 2) ? undefined : 'no renewal',
      )
    }
    await onAll(MANUAL.newAdminToken)
    await onAll('runuser -u rotunda -- rotunda status --token-file /etc/rotunda/status.token')

    t.regex(await refusal('rotunda status --token-file stolen/admin.token'), /UNAUTHENTICATED/)
    t.regex(await refusal('rotunda invite --secret-file stolen/secret'), /UNAUTHENTICATED/)
    t.regex(await refusal('rotunda status --ca stolen/ca.pem'), /not trusted/)
    t.deepEqual(new Set(desk.read('writes').trim().split('\n')), new Set(['ok']))
    for (const host of cluster.hosts) checkJournal(host)
    await cluster.invite(5)
  },
)
