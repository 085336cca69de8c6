/** The tests of 0.11.0 that the one rule for schemas makes fail. */
import type { Difference } from './differences.js'

const RULE = 'A write through a schema stores its output, or rejects with `CODEC`'
const DEFAULTS = 'An `update` through a schema also stores the defaults that the value lacked'
const NORMALIZE = 'The option `normalize` is gone'
const CHANGE = 'A `change` through a schema is an exact update'

const KINDS = ['bucket', 'documents', 'atomic']
const ofKinds = (title: string) => KINDS.map((kind) => `${kind}: ${title}`)
const ofLibraries = (title: string) =>
  ['zod', 'valibot', 'arktype'].flatMap((library) => ofKinds(title).map((one) => `${library}, ${one}`))
const listed = (file: string, announced: string, titles: readonly string[]): Difference[] =>
  titles.map((title) => ({ file, title, announced }))

export const SCHEMA_DIFFERENCES: readonly Difference[] = [
  ...listed('real/conformance/client', RULE, [
    'a schema checks what is read and written, and gives the type',
  ]),
  ...listed('real/conformance/client-schemas', RULE, [
    ...ofLibraries('set converts once, fills defaults and drops unknown fields'),
    ...ofKinds('a text that the schema hashes is refused, unless the schema can encode'),
    'the types tell input from output',
    'an update of a field that the schema computes is refused',
    'changes work beside a field or an element that reads show as circular',
    'a change creates no document that the schema refuses',
    'a change may repair a document that the schema refuses, in several steps',
    'an update of a class converts back by its toJSON, and keeps unknown fields',
    'a set of what get gave does not convert a number twice',
    'unknown fields follow elements without an id, or the update is refused',
    'unknown fields stay with their element of an array, also if the schema sorts it',
    'an update stores what the schema carries over to another field',
    'an update of an array keeps the elements that the schema filters out, and values behind fallbacks',
    'a write that would lose a value that the schema moves is refused, until a backfill',
    'an array that the schema sorts gets computed fields only when an edit changes them',
    'a time in a wrapper class is stored in UTC, unless the instance holds its zone',
    'remove takes an element of a default or a sorted list, and is refused if it cannot tell which is meant',
    'remove takes each form of its element, and leaves what may be a fallback',
  ]),
  ...listed('real/conformance/client-schemas', DEFAULTS, [
    ...ofLibraries('update writes only what its function changed'),
    ...ofKinds('computed fields follow an edit, and come and go with it'),
    'an update of merged siblings keeps the unknown fields of each',
    'a field that an edit hides from the schema stays stored',
    'a change builds on the defaults that reads show, and stores those that it names',
  ]),
  ...listed('real/conformance/client-schemas', NORMALIZE, [
    ...ofKinds('normalize stores what reads show, and keeps unknown and converted fields'),
    ...ofKinds('normalize replaces other spellings and fields that the schema never reads, and no others'),
    'normalize puts a plain value that cannot be a document',
    'normalize with rerun: false runs its function once, and keeps a write between its read and its own',
    'normalize keeps what reads show as another value, and overwrites only a field that it names',
    'normalize of a plain object undoes neither a put nor a delete, and keeps the expiry',
    'normalize does not write a plain value that lacks nothing',
    'defaults that an update stores or appends to lose no concurrent change',
    'an update that empties a default undoes its backfill, and a required null does not',
    'an update without the schema removes its element after a backfill of random ids and another removal',
  ]),
  ...listed('real/manual/document-updates', NORMALIZE, [
    'random stories keep the rules of update, with rerun: false',
    'normalize loses to an earlier write on the other side of a partition',
  ]),
  ...listed('real/manual/rivals', NORMALIZE, ['schemas, case 4: normalize: true holds beside a rival']),
  ...listed('real/manual/rivals', RULE, [
    "schemas, case 5: await sensors.change('a', { set: { unit: 'K' } }) holds beside a rival",
  ]),
  ...listed('real/conformance/client-schemas', CHANGE, [
    'an add finds its element in another form, whoever has added that',
    'parallel changes share requests, and each is refused as it would be alone',
    'sixteen clients that change one document all get through, and sell exactly the stock',
  ]),
  ...listed('real/conformance/client-costs', CHANGE, [
    'without a read quorum, a change is checked against one node, and is not refused by it',
    "a change reads by the bucket's r, and only a quorum lets it write nothing",
    'adds of objects with a date read once, whatever form a time has',
    'each call makes the requests of the table, with and without a schema',
  ]),
]
