import { spawnSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import test from 'ava'
import { createDurablyNow, writeDurably, writeDurablyNow } from '../../../src/io/durable-file.js'
import { canTrace } from '../../support/processes/tracer.js'
import { scratchFolder } from '../../support/scratch.js'

const root = scratchFolder()

const underTracer = canTrace() ? test : test.skip

underTracer('a file is synced before it gets its name, and its directory after that', (t) => {
  const cwd = mkdtempSync(join(root, 'traced-'))
  const source = (path: string) => JSON.stringify(new URL(`../../../src/${path}`, import.meta.url).href)
  const script = `
    import * as files from ${source('io/durable-file.js')}
    import { toDirectory, toLines } from ${source('cli/commands/import-export/sinks.js')}
    await files.writeDurably('a', 'x')
    files.writeDurablyNow('b', 'x')
    files.createDurablyNow('c', 'x')
    for (const path of ['d', 'd', '/dev/null']) await files.appendDurably(path, 'x')
    await (await toLines('e')).end()
    const sink = await toDirectory('f')
    await sink.make({ key: Buffer.from('g/h'), versions: [{ value: Buffer.from('x') }] })
    await sink.end()`
  const tracer = ['-f', '-qq', '-y', '-e', 'trace=/^(fsync|rename|link)']
  const node = [process.execPath, '--input-type=module', '-e', script]
  // Node's compile cache renames files too.
  const env = { ...process.env, NODE_DISABLE_COMPILE_CACHE: '1' }
  const { stderr, status } = spawnSync('strace', [...tracer, ...node], { cwd, env, encoding: 'utf8' })
  t.is(status, 0, stderr)
  const calls = [...stderr.matchAll(/(fsync|rename|link)\w*\(.*["<]([^ ]*)[">]/g)].map(
    ([, call, path]) => `${call} ${path!.replace(cwd, '.').replace(/\.\w{8}\./, '.')}`,
  )
  t.deepEqual(calls, [
    ...['fsync ./a.partial', 'rename a', 'fsync .'],
    ...['fsync ./b.partial', 'rename b', 'fsync .'],
    ...['fsync ./c.partial', 'link c', 'fsync .'],
    ...['fsync ./d', 'fsync .', 'fsync ./d'],
    ...['fsync ./e.partial', 'rename e', 'fsync .'],
    ...['fsync .', 'fsync ./f/g/h', 'fsync ./f', 'fsync ./f/g'],
  ])
})

test('a write that fails keeps what was there, and leaves no draft', async (t) => {
  const directory = mkdtempSync(join(root, 'failed-'))
  const [file, folder] = [join(directory, 'file'), join(directory, 'folder')]
  mkdirSync(folder)
  createDurablyNow(file, 'first')
  t.throws(() => createDurablyNow(file, 'second'), { code: 'EEXIST' })
  t.throws(() => writeDurablyNow(folder, 'x'))
  await t.throwsAsync(writeDurably(folder, 'x'))
  t.is(readFileSync(file, 'utf8'), 'first')
  t.deepEqual(readdirSync(directory).sort(), ['file', 'folder'])
})
