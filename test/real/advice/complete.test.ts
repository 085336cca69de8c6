/** Every command in a finding of the doctor has a test in this folder that runs it. */
import { readdirSync, readFileSync } from 'node:fs'
import test from 'ava'

const ROOT = new URL('../../../../', import.meta.url)
const read = (path: string) => readFileSync(new URL(path, ROOT), 'utf8')
const filesIn = (folder: string) =>
  readdirSync(new URL(folder, ROOT), { recursive: true, encoding: 'utf8' })
    .filter((file) => file.endsWith('.ts'))
    .map((file) => `${folder}${file.replaceAll('\\', '/')}`)

const PROGRAM = /\b(?:rotunda|ulimit|timedatectl|swapoff|systemctl|sysctl|chmod|kubectl|helm|openssl)\b/
const COMMAND = new RegExp(`${PROGRAM.source} `, 'g')

/** By the text around the command. */
const NOT_RUN: Readonly<Record<string, string>> = {
  'timedatectl set-ntp true': 'It would change the machine of the test.',
  'swapoff -a': 'It would change the machine of the test.',
  'run "rotunda invite" on a member': 'It needs a cluster with its own CA: setup.test.ts runs it.',
  'ask "rotunda doctor"': 'It is in the output of other commands.',
  'that rotunda doctor gives': 'It is in the output of other commands.',
}

/** All code of the checks. Nodes word some findings themselves, as a `remedy` or as the warning of another cluster. */
const LINES = filesIn('src/').flatMap((file) =>
  read(file)
    .replaceAll(/\$(?=\{)/g, '')
    .split('\n')
    .filter((line, at, all) => {
      if (/^\s*(\/\/|\/?\*)/.test(line)) return false
      if (file.startsWith('src/diagnostics/')) return true
      return (
        file.startsWith('src/node/') &&
        (/remedy:|#warning = /.test(line) || /remedy:$/.test(all[at - 1] ?? ''))
      )
    }),
)

const PLACES = new Set(
  filesIn('test/real/advice/').flatMap((file) =>
    Array.from(read(file).matchAll(/\.(?:run|words)\(\s*'([^']+)'/g), ([, place]) => place!),
  ),
)

test('each command that the doctor prints is run by a test', (t) => {
  const places = [...PLACES, ...Object.keys(NOT_RUN)]
  const commands = LINES.flatMap((line) =>
    Array.from(line.matchAll(COMMAND), ({ index }) => ({ line, index })),
  )
  t.true(commands.length > 30)
  const unrun = commands.filter(
    ({ line, index }) =>
      !places.some((place) => line.includes(place) && line.indexOf(place) + place.search(PROGRAM) === index),
  )
  t.deepEqual(
    unrun.map(({ line, index }) => line.slice(Math.max(0, index - 40), index + 40).trim()),
    [],
  )
})

test('each test of advice names one place, so that it cannot stand in for a new finding', (t) => {
  for (const place of PLACES) t.is(LINES.filter((line) => line.includes(place)).length, 1, place)
})
