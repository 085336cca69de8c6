/** A private MongoDB server, with random collections and the dumps of `mongoexport`. */

import { spawn } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { Prng } from '../../../generated/sim/prng.js'
import { ROOT } from '../../../house/repository.js'
import { freePorts } from '../../../support/processes/free-ports.js'
import type { Untyped } from '../untyped.js'
import * as shared from './database.js'

/** Where `.ci/run` installs them. */
const INSTALLED = [join(ROOT, 'target/mongodb/bin')]
const MONGOD = shared.findProgram('mongod', INSTALLED)
export const MONGOEXPORT = MONGOD && shared.findProgram('mongoexport', INSTALLED)

const FORMS = [
  [],
  [],
  ['--jsonFormat=canonical'],
  ['--jsonArray'],
  ['--pretty'],
  ['--type=csv', '--fields=tenant,id'],
]

function kindsOf(bson: Untyped): shared.Kind<unknown>[] {
  const longs = ['0', '42', '1234567890123456789', '-9223372036854775808'].map((one) =>
    bson.Long.fromString(one),
  )
  const doubles = [0, -0, 1, 0.1 + 0.2, 2 ** 60, 1e100, 5e-324, Number.NaN, Number.POSITIVE_INFINITY]
  const decimals = ['1.50', '-0', '0.1234567890123456789', '1E+400', '1E-400', 'NaN', '-Infinity']
  const times = [0, -1, 1_900_000_000_123, -62_135_596_800_000, 253_402_300_799_999, 253_402_300_800_000]
  const others = [new bson.BSONRegExp('^a', 'i'), new bson.Timestamp({ t: 1, i: 2 }), new bson.MinKey()]
  return [
    ['text', 'text', shared.randomText],
    ['boolean', 'boolean', [true, false]],
    ['int', 'number', [0, -2147483648, 7].map((one) => new bson.Int32(one))],
    ['long', 'number text', longs],
    ['double', 'number text', doubles.map((one) => new bson.Double(one))],
    ['decimal', 'number text', decimals.map((one) => bson.Decimal128.fromString(one))],
    ['date', 'time', times.map((ms) => new Date(ms))],
    ['id', 'text', (random) => new bson.ObjectId(random.bytes(12))],
    ['uuid', 'text', (random) => new bson.UUID(random.bytes(16))],
    ['binary', 'text', (random) => new bson.Binary(random.bytes(random.below(5)), random.pick([0, 128]))],
    ['json', 'json', [{}, [], { a: [1, null, { b: 'x' }] }, { 'a.b': 1, '': 2 }]],
    ['other', 'json', others],
  ]
}

function held(bson: Untyped, value: Untyped): unknown {
  if (value instanceof Date) return value.toJSON()
  if (Array.isArray(value)) return value.map((one) => held(bson, one))
  if (typeof value !== 'object' || value === null) return value
  if (value._bsontype === undefined)
    return Object.fromEntries(Object.entries(value).map(([name, one]) => [name, held(bson, one)]))
  if (/^(Long|Decimal128)$/.test(value._bsontype)) return new shared.Digits(`${value}`)
  // An id is hexadecimal, and binary data base64. What JSON has nothing for keeps its wrapper.
  return /^(ObjectId|Binary)$/.test(value._bsontype) ? value.toJSON() : bson.EJSON.serialize(value)
}

export async function startMongodb(): Promise<shared.Database> {
  const { MongoClient, BSON } = shared.driver('mongodb')
  const data = mkdtempSync(join(tmpdir(), 'rotunda-mongo-'))
  const [port] = await freePorts(1)
  const flags = ['--dbpath', data, '--port', `${port}`, '--bind_ip', '127.0.0.1', '--nounixsocket']
  const server = spawn(MONGOD!, [...flags, '--wiredTigerCacheSizeGB', '0.25'], { stdio: 'ignore' })
  const uri = `mongodb://127.0.0.1:${port}/test?directConnection=true`
  const client = await shared.whenUp(server, () =>
    MongoClient.connect(uri, { serverSelectionTimeoutMS: 500 }),
  )
  const [collection, kinds] = [client.db().collection('t'), kindsOf(BSON)]

  async function fill(random: Prng, isClean: boolean): Promise<shared.Table> {
    const keys = shared.randomKeys(random, isClean)
    const documents: Untyped[] = keys.map((key) => ({ _id: new BSON.ObjectId(random.bytes(12)), ...key }))
    const columns = shared
      .randomColumns(random, kinds, keys.length, isClean)
      .map(({ name, types, cells }) => {
        const shape = random.pick(['plain', 'plain', 'array', 'objects'] as const)
        for (const [at, cell] of cells.entries())
          if (random.chance(0.9))
            documents[at][name] = { plain: cell, array: [cell], objects: [{ in: cell }] }[shape]
        return { name: shape === 'objects' ? `${name}.in` : name, types }
      })
    await collection.deleteMany({})
    await collection.insertMany(documents)
    const read = await collection.find({}, { promoteLongs: false, bsonRegExp: true }).toArray()
    const chosen = random.pick(FORMS)
    const dialect = random.chance(0.8) ? 'mongodb' : undefined
    async function dump({ otherForm }: shared.Changes): Promise<shared.Dump> {
      const args = otherForm ? [] : chosen
      const bytes = await shared.outputOf(MONGOEXPORT!, ['--quiet', '--uri', uri, '-c', 't', ...args])
      const isTable = args.includes('--type=csv')
      const about = { form: `mongoexport ${args.join(' ')}`, flags: [], leftFor: /without --type=csv/ }
      return { ...about, bytes, dialect: isTable ? 'mongodb' : dialect }
    }
    return {
      columns: [...shared.KEY_COLUMNS, ...columns],
      rows: read.map((one: object) => held(BSON, one)),
      dump,
    }
  }

  async function stop(): Promise<void> {
    await client.close()
    await shared.end(server, 'SIGKILL')
    rmSync(data, { recursive: true })
  }
  return { fill, stop }
}
