/**
 * Runs each sample of rival-cases.ts with an update, a delete or an expiry before each of its requests in turn, for each key
 * that it uses. The rival's update must stay, and a key that is gone must not come back.
 */
import assert from 'node:assert/strict'
import { compileFunction } from 'node:vm'
import test from 'ava'
import { transformSync } from 'esbuild'
import { z } from 'zod'
import { type Bucket, type Client, open, SKIP } from '../../../src/client/node.js'
import { isFields } from '../../../src/client/schemas/trees.js'
import type { Fields } from '../../../src/client/transport/target.js'
import { node } from '../client/expiry-world.js'
import { recipeCodeOf } from '../ecosystem/samples/recipe-code.js'
import { textOf } from '../ecosystem/samples/samples.js'
import { newStorage } from './recipes.js'
import { CASES, PAGES, type RivalCase, type Topic } from './rival-cases.js'

const WRITE =
  /(?<!localStorage|index)\.(set|put|update|change|create|replace|delete|take|increment|clear|migrate|lock|tryLock)\((?!\))/
/** Its only write takes a lock, and it never ends. test/real/ecosystem/hosts/atomic-manual.test.ts deletes that lock. */
const ENDLESS = "lock('leader'"

interface Key {
  readonly op: string
  readonly bucket: string
  readonly key: string
}

interface Rival extends Key {
  readonly kind: 'update' | 'delete' | 'expiry'
}

/** The blocks of a page, the recipe that it links, and the calls that its tables show. */
function codeOf(page: string): string[] {
  const inTables = textOf(page).matchAll(/^\|.*`(\w+\.update\(.*?)`/gm)
  return [...recipeCodeOf(page), ...Array.from(inTables, ([, call]) => `await ${call}`)]
}

const find = (topic: Topic, text: string) =>
  PAGES[topic].flatMap(codeOf).find((code) => code.includes(text)) ?? assert.fail(text)

/** Its result has the steps of the case as functions. */
function programOf(
  { topic, uses = [], sample, prepare, run, check, update }: RivalCase,
  isNaive?: RivalCase['naive'],
) {
  const [declared, played] = [
    uses.map((text) => find(topic, text)).join('\n'),
    sample && find(topic, sample),
  ].map((code = '') =>
    (isNaive ? code.replace(isNaive[0], isNaive[1]) : code).replace(
      /^(import .*|const db = .*|export )/gm,
      '',
    ),
  )
  const source = `async function program({ db, SKIP, z, assert, console, localStorage }, isRival) {
    ${declared}
    ${(prepare ?? '').replace(/\bawait /g, 'isRival || await ')}
    return {
      async run() { ${played}\n${run ? `return ${run}` : ''} },
      async check({ result, error, rival }) { ${check ?? ''} },
      async update() { ${update ?? ''} },
    }
  }`
  return compileFunction(
    `${transformSync(source, { loader: 'ts', target: 'node26' }).code}\nreturn program`,
  )()
}

/** The clients of the sample and of its rival. */
const CLIENTS = [0, 1].map(() => open(node.url, { timeoutMs: 60_000 })) as [Client, Client]
test.after.always(() => Promise.all(CLIENTS.map((client) => client.close())))

/** Each play has buckets of its own. */
let plays = 0
let beforeRequest: ((fields: Fields) => unknown) | undefined
for (const client of CLIENTS) {
  const [call, watch] = [client.call.bind(client), client.watch.bind(client)]
  const own = (fields: Fields) => ({ ...fields, bucket: `${plays}-${fields.bucket}` })
  const inList = ([name, field]: [string, unknown]) => [name, Array.isArray(field) ? field.map(own) : field]
  const scoped = (fields: Fields) =>
    fields.op === 'transaction' ? Object.fromEntries(Object.entries(fields).map(inList)) : own(fields)
  client.watch = (fields, ...rest) => watch(scoped(fields), ...rest)
  client.call = async (fields, ...rest) => {
    if (client === CLIENTS[0]) await beforeRequest?.(fields)
    return call(scoped(fields), ...rest)
  }
}

/** The calls that are used here are alike in all kinds of bucket. */
function bucketOf({ op, bucket }: Key, isDocument = false): Bucket<unknown> {
  const kind = /^(atomic|lock)\./.test(op) ? 'atomic' : isDocument ? 'documents' : 'bucket'
  return CLIENTS[1][kind as 'bucket'](bucket)
}

/** False if the key has no value. */
async function interfere(rival: Rival): Promise<boolean> {
  const { found, value } = await bucketOf(rival).get(rival.key)
  const bucket = bucketOf(rival, isFields(value))
  if (!found) return false
  if (rival.kind === 'delete') await bucket.delete(rival.key)
  else if (rival.kind === 'update')
    await bucket.update(rival.key, (old) => (isFields(old) ? { ...old, ofRival: true } : old))
  else {
    await bucket.update(rival.key, (old) => old, { ttlMs: 1 })
    while ((await bucket.get(rival.key)).found);
  }
  return true
}

/** Plays a case, with the rival before the request numbered `at`. Resolves with the sample's requests, or throws a fault. */
async function play(one: RivalCase, program: ReturnType<typeof programOf>, planned?: Rival, at?: number) {
  plays++
  const given = { SKIP, z, assert, console: { log() {} } }
  const own = await program({ ...given, db: CLIENTS[0], localStorage: newStorage() }, false)
  const other = await program({ ...given, db: CLIENTS[1], localStorage: newStorage() }, true)
  const hasOwnUpdate = planned?.kind === 'update' && one.update !== undefined
  const requests: Key[] = []
  let interference: Promise<boolean> | undefined
  beforeRequest = (fields) => {
    if (requests.push(fields as never) - 1 === at)
      interference = hasOwnUpdate ? other.update().then(() => true) : interfere(planned!)
    return interference
  }
  const { result, error } = await own.run().then(
    (result: unknown) => ({ result }),
    (error: unknown) => ({ error }),
  )
  beforeRequest = undefined
  const rival = (await interference) ? planned : undefined
  const isGone = rival !== undefined && rival.kind !== 'update'
  if (error && !(isGone && one.errors?.test(`${error.code} ${error}`))) assert.fail(`${error.code} ${error}`)
  if (rival && !hasOwnUpdate) {
    const { found, value } = await bucketOf(rival).get(rival.key)
    if (isGone && !one.creates?.includes(rival.bucket))
      assert.ok(!found, `it brings the key back as ${JSON.stringify(value)}`)
    if (!isGone && isFields(value) && !one.replaces?.includes(rival.bucket))
      assert.ok(value.ofRival, "it undoes the rival's update")
  }
  await own.check({ result, error, rival })
  return { requests, hasMet: rival !== undefined }
}

/** The first fault, and how often a rival has met a value. */
async function outcomeOf(
  one: RivalCase,
  naive?: RivalCase['naive'],
): Promise<{ fault?: string; met: number }> {
  const program = programOf(one, naive)
  const { requests } = await play(one, program)
  const keys = new Map(requests.map(({ op, bucket, key }) => [`${bucket} ${key}`, { op, bucket, key }]))
  let met = 0
  for (const { op, bucket, key = one.key } of keys.values())
    for (const kind of ['update', 'delete', 'expiry'] as const)
      for (const at of requests.keys()) {
        // Only its own calls write a lock.
        if (key === undefined || (kind === 'update' && op.startsWith('lock.'))) continue
        try {
          met += Number((await play(one, program, { op, bucket, key, kind }, at)).hasMet)
        } catch (error) {
          return {
            fault: `${kind} of ${bucket}/${key} before request ${at + 1}: ${(error as Error).message}`,
            met,
          }
        }
      }
  return { met }
}

for (const [number, one] of CASES.entries())
  test.serial(`${one.topic}, case ${number}: ${one.sample ?? one.run} holds beside a rival`, async (t) => {
    const { fault, met } = await outcomeOf(one)
    t.is(fault, undefined)
    t.true(met > 0)
    if (one.naive) t.regex(`${(await outcomeOf(one, one.naive)).fault}`, one.naive[2])
  })

test('each sample and function of these pages that writes has a case', (t) => {
  for (const [topic, pages] of Object.entries(PAGES))
    for (const code of pages.flatMap(codeOf).filter((one) => WRITE.test(one) && !one.includes(ENDLESS))) {
      const cases = CASES.filter(
        (one) =>
          one.topic === topic &&
          [...(one.uses ?? []), one.sample].some((text) => text && code.includes(text)),
      )
      t.not(cases.length, 0, code)
      const called = cases.map(({ run = '', sample }) => (sample ? code : run)).join()
      for (const statement of code.split(/\n(?=\w)/)) {
        const name = /^(?:export )?(?:async )?(?:function\*? (\w+)|const (\w+) = (?:async )?\()/
          .exec(statement)
          ?.slice(1)
          .join('')
        if (!name || !WRITE.test(statement) || name === 'createIndexes') continue
        const isCalled = `${called} ${code.replace(statement, '')}`.includes(`${name}(`)
        t.true(isCalled || (name === 'openList' && called.includes('sync(')), name)
      }
    }
})
