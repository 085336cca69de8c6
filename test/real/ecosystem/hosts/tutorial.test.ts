/**
 * The tutorial's programs, taken from its page and run against `rotunda dev` with the client's own package. Only the
 * ports and the client's timeout differ. `npm run part -- start` runs the steps with curl.
 */
import { spawn } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import test from 'ava'
import { ROOT } from '../../../house/repository.js'
import { launch, untilReady } from '../../../support/processes/dev-process.js'
import { freePorts } from '../../../support/processes/free-ports.js'
import { LAUNCHER } from '../../../support/processes/run.js'
import { until } from '../../../support/processes/until.js'
import { samplesOf } from '../samples/samples.js'
import { application, runNode } from './application.js'

const PAGE = readFileSync(join(ROOT, 'docs/start/tutorial.md'), 'utf8')
const PATIENT_MS = 60_000

/** By the file name in their first line. */
function programs(urls: readonly string[]): Record<string, string> {
  const connect = `connect(${JSON.stringify(urls)}, { timeoutMs: ${PATIENT_MS} })`
  return Object.fromEntries(
    Array.from(PAGE.matchAll(/```js\n\/\/ (\S+)\n(.*?)```/gs), ([, name, code]) => [
      name,
      code!.replace(/connect\(.*\)/, connect),
    ]),
  )
}

/** The commands whose output the page shows, as arguments of Node. */
function steps(url: string): { args: string[]; shown: string }[] {
  return Array.from(PAGE.matchAll(/^\$ (node|npx rotunda) (.*)\n([^$`]*)/gm), ([, program, rest, shown]) => {
    const words = rest!.split(' ')
    const args = program === 'node' ? words : [LAUNCHER, ...words, `--url=${url}`, `--timeout=${PATIENT_MS}`]
    return { args, shown: shown! }
  })
}

test('each sample of the tutorial is started by a step, or imported by another', (t) => {
  const started = ['crowd.mjs', ...steps('').map(({ args }) => args[0])]
  const isRun = (file: string) => started.includes(file) || PAGE.includes(` from './${file}'`)
  const files = samplesOf('docs/start/tutorial.md').map(({ file }) => file)
  t.deepEqual(files, Object.keys(programs([])).filter(isRun))
})

test('the programs print what the tutorial shows, and every vote counts while a node is killed', async (t) => {
  const dev = launch(t, (await freePorts(1))[0]!, [])
  const folder = application(t, programs(dev.urls))
  await untilReady(dev)

  const typed = steps(dev.urls[0]!)
  t.is(typed.length, PAGE.match(/^\$ /gm)!.length)
  for (const { args, shown } of typed) {
    const { ending, output } = await runNode(folder, ...args)
    t.deepEqual([ending, output.trimEnd()], [0, shown.trimEnd()])
  }

  const crowd = spawn(process.execPath, ['crowd.mjs'], { cwd: folder })
  t.teardown(() => crowd.kill())
  const ended = new Promise((resolve) => crowd.once('close', resolve))
  let output = ''
  for (const stream of [crowd.stdout, crowd.stderr])
    stream.on('data', (part: Buffer) => {
      output += part.toString()
    })
  const rounds = () => output.match(/^\d+ votes$/gm)?.length ?? 0
  const untilRounds = (count: number) =>
    until(
      `${count} rounds of votes`,
      () => {
        if (crowd.exitCode !== null) throw new Error(`crowd.mjs ended: ${output}`)
        return rounds() >= count
      },
      PATIENT_MS,
    )

  await untilRounds(2)
  process.kill(dev.pids()[1]!, 'SIGKILL')
  await untilRounds(rounds() + 3)
  crowd.stdin.write('\n')
  t.is(await ended, 0, output)
  t.true(output.endsWith(`Cast: ${rounds() * 10}. Counted: ${rounds() * 10}.\n`), output)
})
