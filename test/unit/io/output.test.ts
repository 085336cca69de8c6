import { closeSync, openSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import test, { type ExecutionContext } from 'ava'
import { limits } from '../../../src/common/limits.js'
import { Output } from '../../../src/io/output.js'
import { NEVER_MS } from '../../support/processes/until.js'
import { scratchFolder } from '../../support/scratch.js'

const gap = (lines: number): string => `${lines} lost\n`

function output(t: ExecutionContext, path: string): Output {
  const fd = openSync(path, 'a')
  t.teardown(() => closeSync(fd))
  return new Output({ fd, gap })
}

function freshFile(t: ExecutionContext): string {
  const directory = scratchFolder(t)
  return join(directory, 'log')
}

test('lines arrive whole and in their order, the last one before the call returns', async (t) => {
  const path = freshFile(t)
  const out = output(t, path)
  out.write('one\n')
  out.write('two\n')
  await out.emptied(10_000)
  t.is(readFileSync(path, 'utf8'), 'one\ntwo\n')
  out.write('three\n')
  out.writeLast('last\n')
  t.is(readFileSync(path, 'utf8'), 'one\ntwo\nthree\nlast\n')
})

test('beyond its bound lines are lost, and the next one says how many', async (t) => {
  const path = freshFile(t)
  const out = output(t, path)
  const long = `${'x'.repeat(limits.outputChars / 4 - 1)}\n`
  for (let count = 0; count < 7; count++) out.write(long)
  await out.emptied(10_000)
  out.write('next\n')
  await out.emptied(10_000)
  t.is(readFileSync(path, 'utf8'), `${long.repeat(4)}3 lost\nnext\n`)
})

const onLinux = process.platform === 'linux' ? test : test.skip

onLinux('a full disk takes nothing, and nobody waits for it', async (t) => {
  const out = output(t, '/dev/full')
  out.write('one\n')
  await out.emptied(NEVER_MS)
  t.notThrows(() => out.writeLast('last\n'))
})
