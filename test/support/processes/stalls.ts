/** For an answer that must be right at once, but is rightly otherwise while a process is suspected. */
import { setTimeout as sleep } from 'node:timers/promises'
import { hostName } from '../../../src/common/core-names.js'
import type { TestNode } from './test-node.js'
import { until } from './until.js'

const LATELY_MS = 10_000

/** Whether the line tells that a process of one of these members stood still or was suspected. */
function tellsStall(line: string, names: readonly string[], sinceMs: number): boolean {
  if (!/"event":"(stood-still|peer-suspected)"/.test(line)) return false
  const { time, event, node, name = '' } = JSON.parse(line)
  return Date.parse(time) > sinceMs && names.includes(hostName(event === 'stood-still' ? node : name))
}

/** The first answer counts, unless it is wrong and the logs of `witnesses` show that one of `needed` has just stalled. */
export async function despiteStall<Answer>(
  needed: readonly TestNode[],
  ask: () => Promise<Answer>,
  isRight: (answer: Answer) => boolean,
  witnesses = needed,
): Promise<Answer> {
  const [names, sinceMs] = [needed.map(({ setup }) => setup.name), Date.now() - LATELY_MS]
  let answer!: Answer
  await until('the answer is right after a stall', async () => {
    answer = await ask()
    if (isRight(answer)) return true
    // The log may come later than the answer.
    await sleep(500)
    return !witnesses.some(({ lines }) => lines.some((line) => tellsStall(line, names, sinceMs)))
  })
  return answer
}
