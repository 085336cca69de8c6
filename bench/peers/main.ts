/**
 * `npm run bench -- --socket` and `--peers nats,etcd`: many requests in flight over few connections, each system through its own client, in turns within one
 * run. docs/performance.md says how to read it.
 */
import { mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { freePorts } from '../../test/cluster/free-ports.js'
import { freshDirectory } from '../disk.js'
import type { Options, Row } from './options.js'
import { cellsOf, HEAD, jsonOf, lineOf, type Measured, pictureOf } from './report.js'
import { CONNECTIONS, Subject, type Window } from './subject.js'
import { Missing } from './system.js'
import { SYSTEMS } from './systems.js'

const WARM_UP_MS = 2_000
/** Time for V8 to compile the hot code. Until then a put costs a third more. */
const FIRST_WARM_UP_MS = 12_000
/**
 * In their first minute, Rotunda's nodes record more about the versions that a write replaces
 * (src/node/requests/prunable-fingerprints.ts), which costs up to a fifth of a put. After that, each key must be
 * rewritten once.
 */
const STEADY_STATE_MS = 90_000

function say(line: string): void {
  process.stderr.write(`${line}\n`)
}

async function start(options: Options, root: string, subjects: Subject[]): Promise<void> {
  for (const name of options.systems) {
    const directory = join(root, name)
    mkdirSync(directory, { recursive: true })
    try {
      const peer = await SYSTEMS[name]!({ directory, ports: await freePorts(6) })
      subjects.push(await Subject.start(peer, options))
    } catch (error) {
      if (!(error instanceof Missing)) throw error
      say(`${name} is left out: ${error.message}`)
    }
  }
}

async function measure(
  keys: number,
  row: Row,
  subjects: readonly Subject[],
  { seconds, rounds }: Options,
  startedMs: number,
): Promise<Measured[]> {
  const windows = new Map<Subject, Window[]>(subjects.map((subject) => [subject, []]))
  do for (const subject of subjects) await subject.run(row, FIRST_WARM_UP_MS)
  while (performance.now() < startedMs + STEADY_STATE_MS)
  for (let round = 0; round < rounds; round++)
    for (const subject of subjects) {
      await subject.run(row, WARM_UP_MS)
      windows.get(subject)!.push(await subject.run(row, seconds * 1_000))
    }
  return [...windows].map(([{ peer }, measured]) => ({ keys, row, system: peer.name, windows: measured }))
}

export async function comparePeers(options: Options): Promise<void> {
  const root = freshDirectory(options.directory)
  const subjects: Subject[] = []
  const all: Measured[] = []
  try {
    await start(options, root, subjects)
    const startedMs = performance.now()
    const { inFlight, rate, valueBytes, rounds, seconds } = options
    const pace = rate === undefined ? '' : `, ${rate} due a second`
    console.log(
      `\n${inFlight} requests in flight over ${CONNECTIONS} connections${pace}, values of ${valueBytes} bytes, ${rounds} × ${seconds} s\n`,
    )
    console.log(`${lineOf(HEAD)}\n${lineOf(HEAD.map(() => '---'))}`)
    for (const keys of options.keys) {
      for (const subject of subjects) {
        await subject.fill(keys)
        say(`${subject.peer.name}: ${keys} keys put`)
      }
      for (const row of options.rows) {
        const measured = await measure(keys, row, subjects, options, startedMs)
        // The other systems do not encrypt traffic between their servers.
        const own = measured.find(({ system }) => system === 'rotunda-clear') ?? measured[0]!
        for (const each of measured) console.log(lineOf(cellsOf(each, own)))
        all.push(...measured)
      }
    }
    if (options.jsonFile !== undefined) writeFileSync(options.jsonFile, jsonOf(options, all))
    if (options.pictureFile !== undefined) writeFileSync(options.pictureFile, pictureOf(all))
  } finally {
    await Promise.all(subjects.map((subject) => subject.stop()))
    rmSync(root, { recursive: true, force: true })
  }
}
