import { spawnSync } from 'node:child_process'
import { chmodSync, existsSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import test from 'ava'
import { makeDirectory, syncDirectory, syncDirectoryNow } from '../../../src/io/files.js'
import { canTrace } from '../../support/processes/tracer.js'
import { scratchFolder } from '../../support/scratch.js'

const root = scratchFolder()

test('what is missing above it is made too, for this user alone; what is there stays as it is', (t) => {
  chmodSync(root, 0o755)
  makeDirectory(join(root, 'a', 'b', 'c'))
  makeDirectory(join(root, 'a', 'b', 'c'))
  t.true(statSync(join(root, 'a', 'b', 'c')).isDirectory())
  if (process.platform === 'win32') return
  for (const path of ['a', 'a/b', 'a/b/c']) t.is(statSync(join(root, path)).mode & 0o777, 0o700)
  t.is(statSync(root).mode & 0o777, 0o755)
})

const underTracer = canTrace() ? test : test.skip

underTracer('each new directory is synced into the one above it', (t) => {
  const file = new URL('../../../src/io/files.js', import.meta.url).href
  const made = join(root, 'synced', 'b', 'c')
  const script = `import(${JSON.stringify(file)}).then(({ makeDirectory }) => makeDirectory(${JSON.stringify(made)}))`
  const tracer = ['-f', '-qq', '-y', '-e', 'trace=mkdir,mkdirat,fsync']
  const { stderr, status } = spawnSync('strace', [...tracer, process.execPath, '-e', script])
  t.is(status, 0)
  const calls = [...stderr.toString().matchAll(/(mkdir|fsync)(?:at)?\([^"<]*["<](.*?)[">]/g)]
  const parents = [root, join(root, 'synced'), join(root, 'synced', 'b')]
  t.deepEqual(
    calls.filter(([, , path]) => path!.startsWith(root)).map(([, call, path]) => `${call} ${path}`),
    [join(root, 'synced'), join(root, 'synced', 'b'), made].flatMap((path, i) => [
      `mkdir ${path}`,
      `fsync ${parents[i]}`,
    ]),
  )
})

test('a directory that cannot be synced is none that cannot be used; one that is gone is an error', async (t) => {
  await syncDirectory(root)
  if (existsSync('/proc/self')) {
    await syncDirectory('/proc/self')
    syncDirectoryNow('/proc/self')
  }
  await t.throwsAsync(syncDirectory(join(root, 'nowhere')), { code: 'ENOENT' })
  t.throws(() => syncDirectoryNow(join(root, 'nowhere')), { code: 'ENOENT' })
})

test('a file in its place, or on the way, is an error', (t) => {
  writeFileSync(join(root, 'file'), '')
  t.throws(() => makeDirectory(join(root, 'file')), { code: 'EEXIST' })
  t.throws(() => makeDirectory(join(root, 'file', 'below')), { code: 'ENOTDIR' })
})

const onLinux = existsSync('/proc/self') ? test : test.skip

onLinux('where no directory can be made at all, it says so and comes to an end', (t) => {
  t.throws(() => makeDirectory('/proc/rotunda/data'), { code: 'ENOENT' })
})
