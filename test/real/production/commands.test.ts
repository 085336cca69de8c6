/**
 * Runs every command once on a cluster that is set up as the manual says: TLS, required tokens, a configuration file,
 * and two processes for each member. The rows follow each other, and those that take the cluster apart come last.
 */
import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import test from 'ava'
import { COMMANDS } from '../../../src/cli/command-table.js'
import { needing } from '../../support/needing.js'
import { LAUNCHER, quickLauncher } from '../../support/processes/run.js'
import { checkShares } from './checks.js'
import { Deployment } from './deployment.js'
import { canMakeMachines, NEEDS, Network, type Result } from './network.js'

interface Row {
  /** What follows the command's name in a shell on n1. */
  readonly rest: string
  /** Must match the standard output, followed by the standard error. */
  readonly prints: RegExp
  readonly code?: number
  readonly before?: (cluster: Deployment) => Promise<unknown>
}

/** For a command that does not end by itself: ends it once it has printed this. */
const untilItPrints = (text: string) =>
  `&>out & until grep -q '${text}' out; do kill -0 $!; sleep 0.1; done; kill $!; wait $!; cat out`

const ROWS: Record<string, Row> = {
  status: { rest: '', prints: /^3 members .*(\nn\d +\S+ +default +1 +2 +member +up +256){3}$/s },
  doctor: { rest: '', prints: /^All is well with 3 members/ },
  'ok-to-stop': { rest: 'n2 --wait', prints: /^Ok to stop n2[^\n]*$/ },
  ring: { rest: '', prints: /^256 partitions on 3 members.*n3\/2/s },
  'ring plan': { rest: 'join n4', prints: /^192 copies of partitions would move/ },
  // The secret is enough, as when the admin token is lost.
  'token create': {
    rest: 'shop --scope read=carts --out shop.token --token-file lost.token',
    prints: /^The token is in shop.token/,
  },
  init: { rest: '--address 10.0.0.1', prints: /^n1 is set up already.*systemctl enable --now rotunda/s },
  invite: { rest: '--hosts 2 --json | tee invited', prints: /"hosts": 2/ },
  join: {
    rest: `$(grep -o 'rotunda-invitation[^"]*' invited) --name n9 --dir n9`,
    prints: /^n9 is set up to join.*rotunda start --config \/setup\/n9\/config.json/s,
  },
  'invite list': { rest: '--url https://10.0.0.2:7400', prints: / n1 .* 1 of 2 +n9$/ },
  'invite revoke': {
    rest: `$(grep -Eo '"id": "\\w+' invited | cut -c8-) --url https://10.0.0.3:7400`,
    prints: /is revoked\. It has given the secret to n9\.$/,
  },
  rotate: {
    rest: '| tee rotation',
    prints: /^rotunda rotate rotunda-rotation-\S+\n.*Run that command on n2 and n3,/,
  },
  'rotate finish': {
    async before({ first, hosts }) {
      await Promise.all(hosts.slice(1).map((host) => host.run(first.read('rotation'))))
    },
    rest: '',
    prints: /^The old secret and CA no longer work/m,
  },
  'token list': { rest: '', prints: /admin-n3 .*\bshop /s },
  'token revoke': { rest: 'shop', prints: /^shop is revoked permanently\.$/ },
  put: { rest: 'carts alice milk --w all', prints: /^$/ },
  get: { rest: 'carts alice', prints: /^milk$/ },
  explain: { rest: 'carts alice', prints: /All hold the same\.$/ },
  change: { rest: `orders 1 '{"set": {"status": "open"}}' --ttl 1h`, prints: /^$/ },
  touch: { rest: 'orders 1 --ttl 2h', prints: /^$/ },
  'index create': { rest: 'orders status --wait', prints: /is ready\.$/ },
  'index list': { rest: 'orders', prints: /status +ready/ },
  list: { rest: `orders --index status --equals '"open"'`, prints: /^1$/ },
  'index drop': { rest: 'orders status', prints: /^Dropped the index/ },
  watch: { rest: `carts ${untilItPrints('alice')}`, prints: /alice.*milk/ },
  import: { rest: `users - --key-field id < <(seq -f '{"id": "%g"}' 100)`, prints: /\b100 / },
  export: { rest: 'users - | wc -l', prints: /^100\b/ },
  'atomic create': { rest: 'names alice 1 --json | tee created', prints: /"version"/ },
  'atomic replace': { rest: `names alice $(grep -Eo '[0-9]{10,}' created) 41`, prints: /^\d+$/ },
  'atomic increment': { rest: 'names alice', prints: /^42$/ },
  'atomic get': { rest: 'names alice --json | tee read', prints: /"value": "NDI="/ },
  'atomic delete': { rest: `names alice $(grep -Eo '[0-9]{10,}' read)`, prints: /^$/ },
  lock: { rest: 'jobs report -- echo held', prints: /^held$/ },
  backup: { rest: 'series --series', prints: /^104 keys, [^\n]*$/ },
  backups: { rest: 'series --verify', prints: /whole/ },
  delete: { rest: 'carts alice', prints: /^$/ },
  clear: { rest: 'users', prints: /\b100 keys/ },
  restore: { rest: 'series --bucket users --overwrite', prints: /^100 keys read, 100 restored/ },
  bench: { rest: '--seconds 1 --rate 20 --keys 10', prints: /^20 requests in .*\nwrites [^\n]*$/s },
  top: { rest: '', prints: /admin-n1/ },
  usage: { rest: '', prints: /^users +100 .*^n3 /ms },
  compact: { rest: '--wait', prints: /^n1: .* now\nn2: .* now\nn3: .* now\n/ },
  pace: { rest: 'urgent --for 1h', prints: /^The pace is now urgent/ },
  repair: { rest: 'n2', prints: /^n2 knows of no damaged table/ },
  'acknowledge-loss': { rest: 'n2', code: 1, prints: /No loss of data is recorded for n2/ },
  'cluster add': { rest: 'prod', prints: /^prod is https:\/\/10\.0\.0\.1:7400/ },
  'cluster use': { rest: 'prod; env -i HOME=/root PATH=$PATH rotunda get users 7', prints: /"id"/ },
  'cluster list': { rest: '', prints: /prod +https:.*admin\.token +in use/ },
  'cluster remove': { rest: 'prod', prints: /^prod is no longer saved/ },
  completion: { rest: 'bash', prints: /^complete .*rotunda$/m },
  dev: { rest: `--nodes 1 --port 7410 ${untilItPrints('Ready')}`, prints: /Ready to serve/ },
  start: { rest: '', code: 2, prints: /is not root's: use "systemctl start rotunda"/ },
  zone: { rest: 'n3 east --wait', prints: /^n3 has another zone/ },
  weight: { rest: 'n3 2 --wait', prints: /^n3 has another weight/ },
  'ring split': { rest: '', prints: /^There are 512 partitions/ },
  replace: {
    async before(cluster) {
      await cluster.hosts[2]!.run(
        'kill $(cat /run/rotunda.pid); while [ -e /run/rotunda.pid ]; do sleep 0.1; done',
      )
    },
    rest: 'n3 n4',
    prints: /^n3 is replaced .*"rotunda invite".*--name n4.*"rotunda rotate"$/s,
  },
  remove: { rest: 'n4 --wait', prints: /^n4 is removed .*where they belong\.$/s },
  'ring copies': { rest: '2 --wait', prints: /^The replication factor N is 2/ },
  leave: { rest: 'n2 --one-copy --wait', prints: /n2 has left and stopped/ },
}

/** These need every process to answer, and are repeated while they tell of one that a loaded host has stalled. */
const NEED_ALL = ['status', 'doctor', 'ok-to-stop', 'put', 'explain', 'usage', 'compact', 'repair']
const STALLED = /suspected|keeps pausing|unreachable|no answer|not answer|QUORUM_UNMET|^Waiting/m

test('every command has a row', (t) => {
  t.deepEqual(Object.keys(ROWS).sort(), COMMANDS.map(({ name }) => name).sort())
})

needing(NEEDS, canMakeMachines())('every command works on a production cluster', async (t) => {
  t.timeout(20 * 60_000)
  const network = await Network.create()
  t.teardown(() => network.end())
  const cluster = await Deployment.prepare(network)
  const launcher = quickLauncher(LAUNCHER, undefined)
  // The nodes have a user of their own, and the folder of linked commands is private.
  if (launcher !== LAUNCHER) execFileSync('chmod', ['-R', 'a+rX', join(launcher, '../..')])
  await cluster.init(launcher)
  await checkShares(cluster)
  const asNode = (command: string) => cluster.first.attempt(`runuser -u rotunda -- ${command}`)
  t.regex((await asNode('cat /etc/rotunda/admin.token')).stderr, /Permission denied/)
  t.regex((await asNode('rotunda get a b --token-file /etc/rotunda/status.token')).stderr, /FORBIDDEN/)
  // The unit has started the nodes. A second start finds their addresses in the configuration file.
  t.regex((await asNode('rotunda start')).stderr, /another process listens at 10\.0\.0\.1:7500/)
  for (const host of cluster.hosts) await cluster.untilHealthy(host, 'settled')
  for (const [name, { before, rest, prints, code = 0 }] of Object.entries(ROWS)) {
    await before?.(cluster)
    const untilMs = performance.now() + (NEED_ALL.includes(name) ? 90_000 : 0)
    let result: Result
    let output: string
    do {
      result = await cluster.first.attempt(`rotunda ${name} ${rest}`)
      output = `${result.stdout}\n${result.stderr}`.trim()
    } while (STALLED.test(output) && !prints.test(output) && performance.now() < untilMs)
    t.is(result.code, code, `${name}: ${output}`)
    t.regex(output, prints, name)
  }
})
