/** Commands of operators. Their figures include the command's process, with its start. */
import { equal } from 'node:assert/strict'
import { rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { freshDirectory } from '../../support/harness/run.js'
import { recordOf, recordsOf, type Stage, times, type Use } from './use.js'

type Run = (turn: number) => Promise<unknown>

/** `prepare` finds `size` keys in the stage's bucket, and may write to `file`. */
function besideSetMany(
  text: string,
  prepare: (stage: Stage, file: string, size: number) => Promise<Run> | Run,
): Use {
  return {
    text: [`${text}, for each of # keys`, 'a key of a `setMany`'],
    size: 20_000,
    async prepare(stage, size) {
      const [bucket, records] = [stage.db.bucket(stage.name), recordsOf(stage, size)]
      await bucket.setMany(records)
      const run = await prepare(stage, join(freshDirectory(), 'data'), size)
      return {
        use: { run, lanes: 1, operations: size },
        baseline: { run: () => bucket.setMany(records), lanes: 1, operations: size },
      }
    },
  }
}

function besideStatus(...command: string[]): Use {
  return {
    text: [`\`rotunda ${command.join(' ')}\` with # keys`, '`rotunda status`'],
    size: 20_000,
    async prepare(stage, size) {
      await stage.db.bucket(stage.name).setMany(recordsOf(stage, size))
      return {
        use: { run: () => stage.rotunda(...command), lanes: 1 },
        baseline: { run: () => stage.rotunda('status'), lanes: 1 },
      }
    },
  }
}

const anew = (file: string) => {
  rmSync(file, { recursive: true, force: true })
  return file
}

export const COMMANDS: Record<string, Use> = {
  backup: besideSetMany('`rotunda backup`', (stage, file) => () => stage.rotunda('backup', anew(file))),
  restore: besideSetMany('`rotunda restore --into`', async ({ rotunda, name, db }, file, size) => {
    await rotunda('backup', file)
    return async (turn) => {
      await rotunda('restore', file, '--bucket', name, '--into', `${name}-${turn}`)
      if (turn === 0) equal(await db.bucket(`${name}-0`).count(), size)
    }
  }),
  import: besideSetMany('`rotunda import` of CSV', ({ rotunda, name }, file, size) => {
    const rows = [Object.keys(recordOf(0)), ...times(size, (i) => Object.values(recordOf(i)))]
    writeFileSync(`${file}.csv`, `${rows.join('\n')}\n`)
    return (turn) =>
      rotunda('import', `${name}-${turn}`, `${file}.csv`, '--key-field', 'id', '--numbers', 'visits')
  }),
  export: besideSetMany(
    '`rotunda export`',
    ({ rotunda, name }, file) =>
      () =>
        rotunda('export', name, anew(`${file}.jsonl`)),
  ),
  usage: besideStatus('usage'),
  top: besideStatus('top'),
  compact: besideStatus('compact', '--wait'),
}
