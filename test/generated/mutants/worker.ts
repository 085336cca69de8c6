/** A process in the instrumented copy that plays single tests and seeds, each with some mutants on. */
import { readFileSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, resolve } from 'node:path'
import { pathToFileURL } from 'node:url'
import { runInThisContext } from 'node:vm'
import * as fc from 'fast-check'
import { declaredBy, type Suite } from './ava.js'
import type { Job, Played, Ready, Trial } from './player.js'
import { switchOff, switchOn } from './switch.js'

// Tests may replace the global ones.
const { setTimeout, clearTimeout } = globalThis

let open: { readonly file: string; readonly suite: Suite; readonly played: Set<string> } | undefined
let loads = 0
let runSeed: typeof import('../sim/run-seed.js').runSeed
/** Ends the trial that is running. An error between trials is dropped: no mutant is on. */
let abort: (error: unknown) => void = () => {}

fc.configureGlobal({ seed: 1, endOnFailure: true })

/** Node runs a module once. So this imports copies of the file and of its helpers that declare hooks. */
async function importAgain(file: string): Promise<void> {
  const ending = `.${process.pid}-${loads++}.js`
  const copies = new Set<string>()
  const copy = (path: string): void => {
    const source = readFileSync(path, 'utf8').replace(/(?<=^import .*')\.[^']+\.js(?=')/gm, (name) => {
      const helper = resolve(dirname(path), name)
      if (!/^import test\b/m.test(readFileSync(helper, 'utf8'))) return name
      copy(helper)
      return name + ending
    })
    writeFileSync(path + ending, source)
    copies.add(path + ending)
  }
  copy(resolve(file))
  await import(pathToFileURL(file + ending).href).finally(() => {
    for (const path of copies) rmSync(path)
  })
}

async function closeFile(): Promise<void> {
  for (const hook of open?.suite.after ?? []) await hook()
  open = undefined
}

/** The tests of a file with hooks share a server, in which a test must not find its own earlier writes. */
async function openFile(file: string, title = ''): Promise<Suite> {
  if (open?.file === file && !(open.suite.after.length > 0 && open.played.has(title))) return open.suite
  await closeFile()
  const suite = await declaredBy(() => importAgain(file))
  for (const hook of suite.before) await hook()
  open = { file, suite, played: new Set() }
  return suite
}

async function prepare(trial: Trial | { readonly file: string }): Promise<Ready> {
  if ('file' in trial) {
    const { tests } = await openFile(trial.file, 'title' in trial ? trial.title : undefined)
    return { titles: [...tests.keys()] }
  }
  await closeFile()
  runSeed ??= (await import('../sim/run-seed.js')).runSeed
  return { titles: [] }
}

async function run(trial: Trial): Promise<void> {
  if ('file' in trial) {
    const { suite, played } = open!
    played.add(trial.title)
    await suite.tests.get(trial.title)!()
    for (const hook of suite.afterEach) await hook()
    return
  }
  const [violation] = runSeed(trial.seed, trial.isSmall ? { isSmall: true } : {}).violations
  if (violation !== undefined) throw new Error(`${violation.invariant}: ${violation.sentence}`)
}

async function play(trial: Trial, mutants: readonly string[], patienceMs: number): Promise<Played> {
  const begunMs = performance.now()
  let timer: NodeJS.Timeout | undefined
  switchOn(mutants)
  const end = await new Promise<Pick<Played, 'failure' | 'end'>>((done) => {
    const hang = () => done({ failure: 'it hung', end: 'hung' })
    timer = setTimeout(hang, patienceMs)
    abort = (error) => done({ failure: `uncaught ${error}`, end: 'crashed' })
    Object.assign(globalThis, { timedTrial: () => run(trial) })
    try {
      // This timeout ends an endless loop before the trial's first `await`.
      runInThisContext('timedTrial()', { timeout: patienceMs }).then(
        () => done({ failure: undefined, end: 'finished' }),
        (error: unknown) => done({ failure: String(error), end: 'finished' }),
      )
    } catch {
      hang()
    }
  })
  clearTimeout(timer)
  return { ...end, reached: switchOff(), tookMs: performance.now() - begunMs }
}

process.on('message', async (job: Job) => {
  const answer =
    'prepare' in job
      ? await prepare(job.prepare).catch((error): Ready => ({ error: String(error) }))
      : await play(job.trial, job.mutants, job.patienceMs)
  process.send?.(answer)
})
process.on('uncaughtException', (error) => abort(error))
process.on('disconnect', () => process.exit(0))
