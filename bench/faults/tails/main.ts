/**
 * Failed calls and p99.9 while one of three nodes has a lasting fault, beside NATS and etcd. The method is in
 * docs/internals/benchmarks.md. Exits with 1 if a fault had no effect, or if Rotunda fails a call or returns a stale value.
 */

import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { cpus } from 'node:os'
import { setTimeout as sleep } from 'node:timers/promises'
import { Worker } from 'node:worker_threads'
import * as option from '../../support/harness/options.js'
import { writeJson } from '../../support/harness/report.js'
import {
  atEnd,
  ENDING_SIGNALS,
  fail,
  isSmoke,
  leaveOut,
  Missing,
  needLinux,
  options,
  withCleanup,
} from '../../support/harness/run.js'
import { CALL_MS, CONTENDERS, VARIANTS } from './contenders.js'
import type { Loaded, LoadPlan } from './load-thread.js'
import { columnOf, HEALTHY_SECONDS, type Outcome, pictureOf, printTables } from './report.js'
import { type Case, FAULTS, Stage } from './stage.js'

const given = options(
  {
    systems: option.someOf(Object.keys(CONTENDERS), Object.keys(CONTENDERS), 'systems, side by side'),
    faults: option.someOf(FAULTS, FAULTS, 'faults, one after the other; with none, each system runs alone'),
    variants: option.someOf(VARIANTS, VARIANTS, "Rotunda's kind of keys, and the others' sick node"),
    seconds: option.whole(30, 'how long each fault lasts', 5),
    rate: option.whole(100, 'calls a second on each system, half of them writes'),
    delayMs: option.whole(400, 'the delay of slow links, each way'),
    valueBytes: option.valueBytes(),
    json: option.text(undefined, 'a file that gets every call'),
    picture: option.text(undefined, 'an SVG file that gets the plot over time'),
  },
  { seconds: 1 },
)
needLinux()

/** Steady load that is not measured. */
const CALM_MS = isSmoke ? 0 : 2_000
/** The same without a fault, where the tail would otherwise show the compiler and the rest of the fill. */
const WARM_MS = isSmoke ? 0 : 20_000
/** The leader is looked up this long before the fault, so that no election is likely to come between. */
const CHOICE_MS = 500
const SHORT_ATTEMPT_MS = 1_000

function processorTimes(): { idleMs: number; allMs: number } {
  const all = cpus().map(({ times }) => times)
  const sum = (times: readonly number[]) => times.reduce((total, ms) => total + ms, 0)
  return {
    idleMs: sum(all.map(({ idle }) => idle)),
    allMs: sum(all.flatMap((times) => Object.values(times))),
  }
}

async function prepare(played: Case): Promise<{ stage: Stage; load: Worker } | undefined> {
  const stage = await Stage.open(played)
  if (stage === undefined) return undefined
  const workerData: LoadPlan = {
    system: played.contender.system,
    variant: played.variant,
    hosts: stage.hosts,
    // A short timeout leaves a silent node sooner, but on slow links it would end attempts that succeed.
    attemptMs: played.fault === 'slow-links' ? CALL_MS : SHORT_ATTEMPT_MS,
    rate: given.rate,
    valueBytes: given.valueBytes,
  }
  const load = new Worker(new URL('load-thread.js', import.meta.url), { workerData })
  atEnd(() => load.terminate())
  await once(load, 'message')
  return { stage, load }
}

async function measure(stage: Stage, load: Worker): Promise<Outcome> {
  const { played } = stage
  const name = `${played.fault}: ${columnOf(played)}`
  const beforeMs = (played.fault === 'none' ? WARM_MS : CALM_MS) + 1_000 * HEALTHY_SECONDS
  load.postMessage(beforeMs + 1_000 * given.seconds)
  const chosen = sleep(beforeMs - CHOICE_MS).then(() => stage.chooseVictim())
  const [[{ calls, pauseMs }]] = await Promise.all([
    once(load, 'message') as Promise<[Loaded]>,
    Promise.all([chosen, sleep(beforeMs)]).then(() => stage.strike(given.delayMs)),
  ])
  if (!(await stage.showsFault())) throw new Error('the fault had no effect')
  const errors = calls.flatMap(({ error }) => error ?? [])
  const stale = calls.filter(({ isStale }) => isStale).length
  const last = errors.length > 0 ? ` (the last: ${errors.at(-1)})` : ''
  console.error(
    `${name}: clients paused up to ${Math.round(pauseMs)} ms, ${stale} stale gets, ${errors.length} failed calls${last}`,
  )
  if (played.contender.system === 'rotunda' && errors.length + stale > 0) process.exitCode = 1
  const struckMs = calls[0]!.atMs + beforeMs
  return { ...played, calls: calls.map((call) => ({ ...call, atMs: call.atMs - struckMs })) }
}

const outcomes: Outcome[] = []

/** No cluster starts or stops while another is measured. One that fails to start does not end the run. */
async function playSideBySide(cases: readonly Case[]): Promise<void> {
  const giveUp = (played: Case) => (error: unknown) =>
    error instanceof Missing
      ? leaveOut(played.fault, error)
      : void fail(`${played.fault}: ${columnOf(played)}: left out: ${error}`)
  const ready = await Promise.all(cases.map((played) => prepare(played).catch(giveUp(played))))
  const before = processorTimes()
  const measured = await Promise.all(
    ready.map((one) => one && measure(one.stage, one.load).catch(giveUp(one.stage.played))),
  )
  outcomes.push(...measured.filter((outcome) => outcome !== undefined))
  const now = processorTimes()
  const busy = 1 - (now.idleMs - before.idleMs) / (now.allMs - before.allMs)
  if (measured.some(Boolean)) console.error(`  the processors were ${Math.round(100 * busy)} % busy`)
}

let isInterrupted = false
for (const signal of ENDING_SIGNALS)
  process.once(signal, () => {
    isInterrupted = true
  })

const contenders = given.systems.map((name) => CONTENDERS[name]!)
for (const fault of given.faults)
  for (const turn of [0, 1] as const) {
    const cases = contenders.map((contender) => ({ fault, contender, variant: contender.variants[turn] }))
    const chosen = cases.filter(({ variant }) => given.variants.includes(variant))
    for (const together of fault === 'none' ? chosen.map((one) => [one]) : [chosen]) {
      await withCleanup(() => playSideBySide(together))
      if (isInterrupted) throw new Error('interrupted')
    }
  }
if (outcomes.length === 0) throw new option.UsageError('No case was measured.')
outcomes.sort((one, other) => contenders.indexOf(one.contender) - contenders.indexOf(other.contender))
printTables(outcomes, given.rate, given.seconds)
writeJson(given.json, outcomes)
if (given.picture !== undefined) writeFileSync(given.picture, pictureOf(outcomes, given.seconds))
