/** `rotunda doctor` against real nodes: one is down, one has a full disk, one a wrong clock. */
import test, { type ExecutionContext } from 'ava'
import { BUILD_VARIABLE } from '../../../support/processes/builds.js'
import { ProcessCluster } from '../../../support/processes/cluster.js'
import { rotunda } from '../../../support/processes/run.js'
import { TestNode } from '../../../support/processes/test-node.js'
import { until } from '../../../support/processes/until.js'

const PLANTER = new URL('../../../support/processes/plant-build.js', import.meta.url).href

interface Answer {
  readonly findings: readonly { readonly urgency: string; readonly members: readonly string[] }[]
}

/** The same node with another build's code. */
function as(t: ExecutionContext, { setup }: TestNode, build: string): TestNode {
  const node = new TestNode({
    ...setup,
    env: { NODE_OPTIONS: `--import=${PLANTER}`, [BUILD_VARIABLE]: build },
  })
  t.teardown(() => node.kill())
  return node
}

async function doctor({ url }: TestNode, ...flags: readonly string[]) {
  const { code, stdout } = await rotunda(['doctor', '--url', url, ...flags])
  return { code, said: stdout.toString() }
}

/** Polls until the doctor prints exactly these lines, since members notice a change only after a moment. */
async function says(t: ExecutionContext, node: TestNode, lines: readonly RegExp[], code = 1): Promise<void> {
  let last = { code: null as number | null, said: '' }
  const isSaid = async () => {
    last = await doctor(node)
    const said = last.said.trimEnd().split('\n')
    return said.length === lines.length && lines.every((line, index) => line.test(said[index]!))
  }
  await until('the doctor says what is wrong', isSaid).catch((error) => t.fail(`${error}\n${last.said}`))
  t.is(last.code, code)
}

test('a whole cluster is well', async (t) => {
  const { nodes } = await ProcessCluster.start(t)
  await says(t, nodes[0]!, [/^All is well with 3 members: /], 0)
})

test('one member is gone; then one has no room, and one a wrong clock', async (t) => {
  const cluster = await ProcessCluster.start(t)
  const [n1, n2, n3] = cluster.nodes as [TestNode, TestNode, TestNode]
  await n3.kill()
  await says(t, n1, [
    /^now {4}n3 has been unreachable for \d+ s: .*crash or kill$/,
    /^ {7}Start it again .* rotunda replace n3 NEW/,
  ])

  await n2.stop()
  const hurried = as(t, n2, 'hurried')
  hurried.launch()
  n3.launch('--free-space-floor', '100000GiB')
  await Promise.all([hurried.untilReady(), n3.untilReady()])
  await says(t, n1, [
    /^now {4}n3 is out of disk space: .* are free, and it refuses writes below 107 TB$/,
    /^ {7}Make room/,
    /^now {4}n2's clock is (59|60)\.\d\d s ahead of n[13]'s, give or take 0\.\d\d s: it uses the other clocks, .*$/,
    /^ {7}Run NTP/,
  ])
  await until('status names the clock', async () =>
    /^n2's clock is .* most of them agree$/m.test(`${(await rotunda(['status', '--url', n1.url])).stdout}`),
  )
  const { findings } = JSON.parse((await doctor(hurried, '--json')).said) as Answer
  t.deepEqual(
    findings.map(({ urgency, members }) => [urgency, members[0]]),
    [
      ['now', 'n3'],
      ['now', 'n2'],
    ],
  )
})
