/** docs/reference/client.md lists the client's methods and options, and the declarations describe them. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import test from 'ava'
import * as client from '../../../src/client/node.js'
import { type OptionRow, TAKES } from '../../../src/client/options/option-check.js'
import { ROOT } from '../../house/repository.js'
import { clientDeclarations, type Declaration } from './client-declarations.js'

const PAGE = readFileSync(join(ROOT, 'docs/reference/client.md'), 'utf8').replaceAll('\r\n', '\n')
/** Each method of the page, such as `bucket.get`, with its cell of options. */
const LISTED = new Map(
  Array.from(PAGE.matchAll(/^\| `(\w+\.\w+)\(.*\|(.*)\|$/gm), ([, name, cell]) => [name!, cell!] as const),
)
/** The page's name for an object of each type. */
const OBJECTS = {
  db: 'Client',
  bucket: 'Bucket',
  documents: 'Documents',
  atomic: 'AtomicBucket',
  tx: 'Transaction',
  index: 'Index',
}

const { exported, others } = clientDeclarations()

function membersOf(type: string): readonly Declaration[] {
  return [...exported, ...others].find(({ name, kind }) => name === type && kind !== 'function')!.members
}

/** Leaves out symbols, what a client has only for its buckets, and what documents share with plain keys. */
function methodsOf(type: string): Declaration[] {
  const namesOf = (other: string) => membersOf(other).map(({ name }) => name)
  const hidden = { Client: [...namesOf('Caller'), 'tell'], Documents: namesOf('Bucket') }[type] ?? []
  return membersOf(type).filter(({ name }) => !name.startsWith('[') && !hidden.includes(name))
}

/** The names in backticks. A word in italics stands for those of the line that defines it. */
function optionsIn(text: string): string[] {
  const definitionOf = (word: string) => PAGE.split(`\n- ${word} stands for `)[1]!.split('\n')[0]!
  return Array.from(text.replace(/\*\w+\*/g, definitionOf).matchAll(/`(\w+)`/g), ([, name]) => name!).sort()
}

test('the reference has each function and class that the client exports', (t) => {
  for (const name of Object.keys(client)) t.regex(PAGE, new RegExp(`\`${name}[\`(]`))
})

test('the reference has each method that the types declare, and no other', (t) => {
  const declared = Object.entries(OBJECTS).flatMap(([object, type]) =>
    methodsOf(type).map(({ name }) => `${object}.${name}`),
  )
  t.deepEqual([...LISTED.keys()].sort(), declared.sort())
})

test('the reference gives each method the options that it takes', (t) => {
  const rows = Object.values(TAKES).flatMap((methods) => Object.values<OptionRow>(methods))
  for (const [method, cell] of LISTED) {
    const taken = [...(rows.find(({ place }) => place === method)?.names ?? [])]
    const own = taken.filter((name) => name !== 'timeoutMs' && name !== 'signal')
    t.deepEqual(optionsIn(cell), own.sort(), method)
  }
})

test('the reference has each option of connect', (t) => {
  const section = PAGE.split('\n## Options of `connect` and `open`\n')[1]!.split('\n## ')[0]!
  const firstCells = section.match(/^\|[^|]*/gm)!.join('')
  t.deepEqual(optionsIn(firstCells), [...TAKES.client.connect.names].sort())
})

test('each function, method and option has a doc comment, for editors to show', (t) => {
  const described = [
    ...exported.filter(({ kind }) => kind === 'function'),
    ...Object.values(OBJECTS).flatMap(methodsOf),
    ...exported.filter(({ name }) => /(Options|^Condition)$/.test(name)).flatMap(({ members }) => members),
  ]
  const lacking = described.filter(({ comment }) => comment === '').map(({ name }) => name)
  t.deepEqual(lacking, [])
})
