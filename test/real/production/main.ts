/**
 * Plays the lives of four production clusters, with the manual's commands and the systemd units' lines.
 *
 *     npm run part -- life                                 all steps
 *     npm run part -- life --from last-release          one cluster: init, last-release, open or last-init
 *     npm run part -- life --skip secret,certificates   without the steps that have these words
 *
 * The journals of a run that fails are kept in target/life. Exit code 77: this machine cannot run it.
 */
import { spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { cpSync, existsSync, realpathSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { buildRelease, launcherOf } from '../releases/build.js'
import { isInHistory, notRun, PREVIOUS, ROOT } from '../releases/table.js'
import { Deployment } from './deployment.js'
import { BEGINNINGS, type Beginning, Life } from './life.js'
import { canMakeMachines, type Machine, NEEDS, Network } from './network.js'
import type { Settings, Shop } from './shop.js'

const JOURNALS = join(ROOT, 'target/life')

/** Takes one call at a time. An error ends the shop's process, which prints it. */
function startShop(machine: Machine): Shop & { end(): void } {
  const child = machine.fork(new URL('shop.js', import.meta.url))
  const exited = once(child, 'exit')
  const call = (name: keyof Shop) => async (settings?: Settings) => {
    child.send([name, settings], () => {})
    const [answer] = await Promise.race([once(child, 'message'), exited])
    if (typeof answer !== 'object' || answer === null) throw new Error('the shop has crashed')
    return answer.result
  }
  const end = () => void child.kill()
  return { start: call('start'), stop: call('stop'), audit: call('audit'), tryToRead: call('tryToRead'), end }
}

async function play(beginning: Beginning, rclone: string, skipped: readonly string[]): Promise<void> {
  const network = await Network.create()
  const cluster = await Deployment.prepare(network)
  const shop = startShop(cluster.desk)
  const life = new Life(cluster, shop, realpathSync(launcherOf(PREVIOUS)), rclone)
  const journals = join(JOURNALS, beginning)
  rmSync(journals, { recursive: true, force: true })
  try {
    for (const [name, step] of Object.entries(life.steps[beginning])) {
      if (skipped.some((word) => name.includes(word))) continue
      const startedMs = performance.now()
      console.log(`${name} …`)
      await step()
      const calls = await life.check()
      console.log(`  ✔ ${name} (${Math.round((performance.now() - startedMs) / 1_000)} s, ${calls} calls)`)
    }
  } catch (error) {
    for (const host of cluster.hosts) {
      const journal = host.path('/var/log/rotunda.log')
      if (existsSync(journal)) cpSync(journal, join(journals, `${host.name}.log`))
    }
    throw error
  } finally {
    shop.end()
    await network.end()
  }
}

const { values } = parseArgs({ options: { from: { type: 'string' }, skip: { type: 'string' } } })
const beginnings = BEGINNINGS.filter((one) => one === (values.from ?? one))
if (beginnings.length === 0) throw new Error(`--from takes one of ${BEGINNINGS.join(', ')}`)
const rclone = spawnSync('sh', ['-c', 'command -v rclone'], { encoding: 'utf8' }).stdout?.trim()
if (!canMakeMachines() || !rclone) {
  console.log(`not run: the life of a cluster, which needs rclone, ${NEEDS}`)
  process.exitCode = 77
} else if (!isInHistory(PREVIOUS)) {
  console.log(notRun(PREVIOUS))
  process.exitCode = 77
} else {
  await buildRelease(PREVIOUS)
  for (const beginning of beginnings)
    await play(beginning, realpathSync(rclone), values.skip?.split(',') ?? [])
}
