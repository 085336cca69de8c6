/** Shell completion, tested with the real shells that are there. */
import { spawnSync } from 'node:child_process'
import test from 'ava'
import { completion } from '../../../src/cli/commands/completion.js'
import { needing } from '../../support/needing.js'
import { rotunda } from '../../support/processes/run.js'
import { scratchFolder } from '../../support/scratch.js'

const hasBash = spawnSync('bash', ['--version']).status === 0
const inBash = hasBash ? test : test.skip

inBash('commands, their second words and their flags (needs bash)', async (t) => {
  const { stdout } = await rotunda(['completion', 'bash'])
  const completed = (...words: string[]) => {
    const line = words.map((word) => `'${word}'`).join(' ')
    const script = `${stdout}\nCOMP_WORDS=(${line}); COMP_CWORD=${words.length - 1}; _rotunda; echo "\${COMPREPLY[*]}"`
    // Git's bash on Windows cuts an argument at 8 kB.
    return spawnSync('bash', { input: script, encoding: 'utf8' }).stdout.trim().split(' ')
  }
  t.deepEqual(completed('rotunda', 'expl'), ['explain'])
  t.deepEqual(completed('rotunda', 'index', ''), ['create', 'list', 'drop'])
  t.deepEqual(completed('rotunda', 'ring', 's'), ['split'])
  t.deepEqual(completed('rotunda', 'ring', 'split', '--par'), ['--partitions'])
  t.deepEqual(completed('rotunda', 'get', 'b', 'k', '--vers'), ['--versions'])
})

needing('zsh', spawnSync('zsh', ['--version']).status === 0)('zsh needs no compinit before it', async (t) => {
  const { stdout } = await rotunda(['completion', 'zsh'])
  const folder = scratchFolder(t)
  const env = { ...process.env, ZDOTDIR: folder }
  const ended = spawnSync('zsh', ['-f', '-c', `${stdout}\necho $_comps[rotunda]`], { encoding: 'utf8', env })
  t.is(ended.stderr, '')
  t.regex(ended.stdout, /_rotunda/)
})

test('an unknown shell is refused', async (t) => {
  const asked = { operands: ['toString'], settings: {} } as unknown as Parameters<typeof completion>[0]
  await t.throwsAsync(completion(asked), { message: /SHELL is bash, zsh, fish/ })
})
