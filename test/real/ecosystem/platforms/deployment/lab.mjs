/** Network namespaces without a way out, and the steps and clean-up of a run in them. */
import { setTimeout as sleep } from 'node:timers/promises'
import { say } from '../../../../../native/prepare/run.mjs'
import { NotRun, output, succeeds } from '../tools.mjs'

const PATIENCE_MS = 5 * 60_000

export function shell(script, options) {
  return output('sh', ['-ec', script], options)
}

/** Repeats `attempt` until it resolves, and returns its result. */
export async function eventually(attempt) {
  const untilMs = Date.now() + PATIENCE_MS
  for (;;) {
    try {
      return await attempt()
    } catch (error) {
      if (Date.now() > untilMs) throw error
      await sleep(3_000)
    }
  }
}

/** Runs `work`, and then what it has passed to `lab.atEnd`, in reverse. It also cleans up after Ctrl-C. */
export async function inLab(work) {
  const ends = []
  const cleanUp = async () => {
    while (ends.length > 0)
      await ends
        .pop()()
        .catch((error) => say(error.message))
  }
  const interrupted = () => cleanUp().then(() => process.exit(130))
  const lab = {
    atEnd: (end) => ends.push(end),
    /** Makes a namespace with only its loopback, and returns its name. */
    async network(purpose) {
      const name = `rotunda-${process.pid}-${purpose}`
      if (!(await succeeds('ip', ['netns', 'add', name])))
        throw new NotRun('this host does not allow a network namespace')
      ends.push(() => shell(`ip netns delete ${name}`))
      await shell(`ip -n ${name} link set lo up`)
      return name
    },
  }
  process.once('SIGINT', interrupted)
  try {
    await work(lab)
  } finally {
    process.off('SIGINT', interrupted)
    await cleanUp()
  }
}
