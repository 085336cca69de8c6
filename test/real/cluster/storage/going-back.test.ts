/** Taking a bucket back to a backup, on real nodes. The first test runs the commands of the manual. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import test, { type ExecutionContext } from 'ava'
import * as manifests from '../../../../src/backup/files/manifest.js'
import { HttpMembers } from '../../../../src/cli/remote/http-members.js'
import { connect } from '../../../../src/client/node.js'
import { ROOT } from '../../../house/repository.js'
import { variant } from '../../../support/full-run.js'
import { ProcessCluster } from '../../../support/processes/cluster.js'
import { untilRebalanced } from '../../../support/processes/load.js'
import { cleanEnvironment, LAUNCHER, rotunda } from '../../../support/processes/run.js'
import { until } from '../../../support/processes/until.js'

async function world(t: ExecutionContext, nodes: number, flags: readonly string[] = []) {
  const cluster = await ProcessCluster.start(t, { nodes, flags })
  const node = cluster.nodes[0]!
  const db = await connect(node.url, { timeoutMs: 30_000 })
  t.teardown(() => db.close())
  const backups = join(cluster.directory, 'backups')
  const run = async (...args: string[]) => {
    const { code, stdout, stderr } = await rotunda(args, { env: { ROTUNDA_URL: node.url } })
    t.is(code, 0, `${args.join(' ')}: ${stderr}`)
    return { said: stdout.toString(), stderr }
  }
  const restore = async (...flags: string[]) => {
    const { said, stderr } = await run('restore', backups, '--json', ...flags)
    return { ...(JSON.parse(said) as Record<string, unknown>), stderr }
  }
  const put = async (path: string, body: string, query = 'replace=true') =>
    t.true((await node.request('PUT', `${path}?${query}`, { body })).status < 300, path)
  /** All that a reader sees of a bucket, by key. */
  const shown = async (bucket: string, ...flags: string[]) => {
    const lines = (await run('export', bucket, '-', ...flags)).said.split('\n').slice(0, -1)
    return Object.fromEntries(lines.map((line) => [JSON.parse(line).key as string, line]))
  }
  return { cluster, node, db, backups, run, restore, put, shown }
}

test.serial('the two accidents of the manual are taken back, and nothing else is touched', async (t) => {
  const { node, db, backups, run, restore } = await world(t, 1)
  const commandsOf = (page: string) => readFileSync(join(ROOT, page), 'utf8').match(/^rotunda .*/gm)!
  const [look, undo, refill] = commandsOf('docs/operate/restore.md')
  const [backUp, verify] = commandsOf('docs/operate/backup.md')
  let time = ''
  const typed = (line = '') =>
    run(
      ...line
        .split(' ')
        .slice(1)
        .map((word) => (word === '/backups' ? backups : word.replace(/^2030-.*/, time))),
    )
  const keys = Array.from({ length: 20 }, (_, index) => `k${index}`)
  const [profiles, carts, sessions] = ['profiles', 'carts', 'sessions'].map((name) => db.bucket<string>(name))
  for (const bucket of [profiles, carts, sessions]) await bucket!.setMany(keys.map((key) => [key, 'good']))
  t.is(await node.metric('last_backup_timestamp_seconds'), 0)
  await typed(backUp)
  t.true(Math.abs((await node.metric('last_backup_timestamp_seconds')) - Date.now() / 1_000) < 60)
  await profiles!.set('k0', 'edited by its user')
  const editedMs = Date.now() + 5
  await until('the clock has moved on', () => Date.now() > editedMs + 5)
  time = new Date(editedMs).toISOString()
  await profiles!.setMany([
    ['k1', 'bad'],
    ['k2', 'bad'],
    ['new', 'new'],
  ])
  await carts!.clear()
  await sessions!.delete('k0')
  await run('backup', backups, '--series')
  t.is(await node.metric('backup_overdue_after_seconds'), 3 * 3_600)
  t.is((await typed(verify)).said.match(/whole, verified/g)?.length, 2)

  const valuesOf = (bucket = profiles!) =>
    Promise.all(['k0', 'k1', 'k2', 'new'].map(async (key) => (await bucket.get(key)).value))
  t.regex((await typed(look)).said, /^2 get other values: profiles\/k[12], profiles\/k[12]$/m)
  t.deepEqual(await valuesOf(), ['edited by its user', 'bad', 'bad', 'new'])
  const undone = await typed(undo)
  t.regex(undone.said, /^2 keys read differently now; 0 stay deleted, 1 stay newer$/m)
  t.regex(undone.stderr, /has not undone 1 key written since --written-after, .*: profiles\/new\. .*--prune/)
  t.deepEqual(await valuesOf(), ['edited by its user', 'good', 'good', 'new'])

  // With the exit code 1 if the tombstones are gone already.
  const merged = await rotunda(['restore', backups, '--at', time, '--bucket', 'carts', '--url', node.url])
  t.regex(merged.stdout.toString(), /^20 keys read, 0 restored\n0 keys read differently now; 20 stay deleted/)
  t.regex(merged.stderr, /rotunda restore \S+ --bucket carts --overwrite --at \S+ --url http/)
  t.regex((await typed(refill)).said, /^20 keys read, 20 restored/)
  t.deepEqual(await valuesOf(carts), ['good', 'good', 'good', undefined])
  t.deepEqual(await valuesOf(sessions), [undefined, 'good', 'good', undefined])
  t.like(await restore('--at', time, '--bucket', 'carts', '--overwrite'), { differ: 0, same: 20 })

  const audited = () => node.lines.filter((line) => line.includes('/v1/cluster/overwrite')).join('\n')
  await until('the audit log has it', () => /carts/.test(audited()))
  t.regex(audited(), /profiles.*writtenAfter/)
})

test.serial('an undo names exactly the keys that keep a later write', async (t) => {
  const { db, backups, run, restore } = await world(t, 1)
  const kinds = [db.bucket<string>('b'), db.atomic<string>('b')]
  // Each key is named for its state in the backup, and for when it is written next.
  const keys = ['saved', 'expired', 'deleted', 'absent'].flatMap((state) =>
    ['never', 'before', 'since'].map((written) => `${state}-${written}`),
  )
  const each = (part: string, call: (bucket: (typeof kinds)[number], key: string) => Promise<unknown>) =>
    Promise.all(
      kinds.flatMap((bucket) => keys.filter((key) => key.includes(part)).map((key) => call(bucket, key))),
    )
  await each('saved', (bucket, key) => bucket.set(key, 'good'))
  await each('deleted', (bucket, key) => bucket.set(key, 'good'))
  await each('deleted', (bucket, key) => bucket.delete(key))
  await each('expired', (bucket, key) => bucket.set(key, 'good', { ttlMs: 4_000 }))
  const expiresMs = Date.now() + 4_000
  await run('backup', backups)
  await until('the values have expired', () => Date.now() > expiresMs + 1_000)
  await each('before', (bucket, key) => bucket.set(key, 'good too'))
  const sinceMs = Date.now() + 5
  await until('the clock has moved on', () => Date.now() > sinceMs + 5)
  await each('since', (bucket, key) => bucket.set(key, 'bad'))

  const undo = [
    '--bucket',
    'b',
    '--overwrite',
    '--atomic',
    '--written-after',
    new Date(sinceMs).toISOString(),
  ]
  for (const more of [[], ['--prune']]) {
    const told: Record<string, unknown>[] = [
      await restore(...undo, ...more, '--dry-run'),
      await restore(...undo, ...more),
    ]
    const bad: string[] = []
    await each('-', async (bucket, key) => {
      if ((await bucket.get(key)).value === 'bad')
        bad.push(`b/${key}${bucket === kinds[0] ? '' : ' (atomic)'}`)
    })
    if (more.length === 0) t.is(bad.length, 6)
    for (const { left, leftKeys } of told)
      t.deepEqual([left, (leftKeys as string[]).sort()], [bad.length, bad.sort()])
  }
})

test.serial('siblings, documents, expiries and atomic keys come back with a member away', async (t) => {
  const { cluster, node, db, backups, run, restore, put, shown } = await world(t, 3)
  const [bucket, documents, atomic] = [db.bucket<string>('b'), db.documents('b'), db.atomic<string>('b')]
  await put('/v1/buckets/b', '{"ttlSeconds":7200}', '')
  for (const value of ['one', 'two']) await put('/v1/kv/b/siblings', value, 'ttl=none')
  await put('/v1/kv/b/lasting', 'good', 'ttl=none')
  await put('/v1/kv/b/ending', 'good', 'ttl=3600')
  await documents.change('doc', { increment: { count: 2 }, add: { labels: ['a'] } })
  await documents.change('deleted doc', { set: { name: 'x' } })
  await put('/v1/kv/b/expired', 'good', 'ttl=2')
  await atomic.create('token', 'unspent')
  await atomic.create('name', 'alice')
  await run('backup', backups)
  await until(
    'the value has expired',
    async () => (await node.request('GET', '/v1/kv/b/expired')).status === 404,
  )
  const before = await shown('b')
  t.deepEqual(await shown('b', '--from', backups), before)
  const range = ['--start', 'doc', '--end', 'siblings', '--reverse', '--limit', '2']
  t.deepEqual(Object.keys(await shown('b', '--from', backups, ...range)), ['lasting', 'ending'])

  await cluster.nodes[2]!.kill()
  for (const key of ['siblings', 'lasting', 'ending', 'added']) await bucket.set(key, 'bad')
  await documents.change('doc', { increment: { count: 40 }, set: { bad: true } })
  await bucket.delete('deleted doc')
  await atomic.take('token')
  await atomic.set('name', 'mallory')
  await atomic.create('added', 'bad')
  const { version } = await atomic.get('name')

  const first = await restore('--bucket', 'b', '--overwrite', '--prune')
  t.like(first, { returned: 1, changed: 4, removed: 1, atomic: 2 })
  t.regex(first.stderr, /n3 cannot be asked.*will return as a sibling/)
  t.deepEqual(await shown('b'), before)
  t.false((await atomic.get('token')).found)
  await documents.change('doc', { increment: { count: 1 }, add: { labels: ['b'] } })
  t.deepEqual((await documents.get('doc')).value, { count: 3, labels: ['a', 'b'] })

  await bucket.set('expired', 'written since')
  t.like(await restore('--bucket', 'b', '--overwrite', '--prefix', 'expired'), { differ: 0 })
  t.like(await restore('--bucket', 'b', '--overwrite', '--prune', '--atomic'), {
    returned: 1,
    changed: 2,
    atomic: 0,
  })
  t.like(await atomic.get('token'), { value: 'unspent' })
  t.false((await atomic.get('added')).found)
  const name = await atomic.get('name')
  t.true(name.value === 'alice' && name.version! > version!)

  await db.bucket('copy').set('lasting', 'its own')
  const { said } = await run('restore', backups, '--bucket', 'b', '--into', 'copy', '--dry-run')
  t.regex(said, /^The copy would add 4 keys to copy, and change 0 there$/m)
  t.like(await restore('--bucket', 'b', '--into', 'copy'), {
    returned: 4,
    newer: 1,
    properties: { set: ['copy'] },
  })
  t.like(await node.json('/v1/buckets/copy'), { ttlSeconds: 7200 })
  t.like(await restore('--bucket', 'b', '--into', 'copy', '--overwrite', '--prefix', 'last'), {
    keys: 1,
    changed: 1,
  })
  t.deepEqual(await shown('copy'), before)
})

test.serial(
  'flags that contradict each other, or name nothing, are refused before anything is written',
  async (t) => {
    const { db, backups, node, run } = await world(t, 1)
    await db.bucket('b').set('k', 1)
    await run('backup', backups)
    await db.bucket('typo').set('k', 1)
    const refusals: readonly [string, number, RegExp][] = [
      ['--overwrite', 2, /--overwrite needs --bucket/],
      ['--bucket b --prune', 2, /--prune needs --overwrite/],
      ['--bucket b --overwrite --written-after 2001-01-01 --revive --no-revive', 2, /only one of --revive/],
      ['--bucket b --overwrite --written-after 2001-01-01', 2, /may hold the bad writes: take an earlier/],
      ['--bucket b --overwrite --prune --salvage', 2, /give only one/],
      ['--bucket b --overwrite --prune --prefix=', 2, /--prefix is empty/],
      ['--bucket typo --overwrite --prune', 1, /no key of the bucket typo/],
      ['--at 2001-01-01', 1, /single backup, which ended after/],
    ]
    for (const [flags, code, message] of refusals) {
      const ended = await rotunda(['restore', backups, ...flags.split(' '), '--url', node.url])
      t.is(ended.code, code, flags)
      t.regex(ended.stderr, message)
    }
    t.true((await db.bucket('typo').get('k')).found)
  },
)

test.serial(
  'a restore changes nothing while it lacks the choice for keys whose time of deletion is unknown',
  async (t) => {
    const { db, backups, node, run, restore, shown } = await world(t, 1)
    await db.bucket<string>('b').setMany(['deleted', 'overwritten', 'traceless'].map((key) => [key, 'good']))
    await run('backup', backups)
    const time = new Date().toISOString()
    // A key that another bucket never had is like one whose tombstone is gone.
    const copy = db.bucket<string>('copy')
    await copy.setMany(['deleted', 'overwritten'].map((key) => [key, 'bad']))
    const flags = ['--bucket', 'b', '--into', 'copy', '--overwrite', '--written-after', time]
    // Tombstone GC forgets the time of a delete after 15 s, so each restore gets a new one.
    const deleteAgain = async () => {
      await copy.set('deleted', 'bad')
      await copy.delete('deleted')
    }
    await copy.delete('deleted')
    const before = await shown('copy')
    for (const more of [[], ['--dry-run']]) {
      await deleteAgain()
      const { code, stderr } = await rotunda(['restore', backups, ...flags, ...more, '--url', node.url])
      t.is(code, 1)
      t.regex(stderr, /whether 1 key was deleted before .* --no-revive .* --revive /)
      t.deepEqual(await shown('copy'), before)
    }
    await deleteAgain()
    t.like(await restore(...flags, '--no-revive'), { changed: 1, returned: 1, deleted: 1, undated: 1 })
    t.deepEqual(Object.keys(await shown('copy')), ['deleted', 'overwritten'])
    t.regex(
      (await run('restore', backups, ...flags, '--revive', '--dry-run')).said,
      /unknown for 1 key\. These would come back/,
    )
    t.like(await restore(...flags, '--revive'), { returned: 1, undated: 1 })
    t.like(await restore(...flags), { same: 3, undated: 0 })
  },
)

test.serial('a wrong point, zone or prefix does not end as a success', async (t) => {
  const { db, backups, node, run, put } = await world(t, 1)
  const [bucket, carts] = [db.bucket<string>('b'), db.bucket<string>('carts')]
  await put('/v1/buckets/carts', '{"ttlSeconds":7200}', '')
  for (const one of [bucket, carts]) await one.set('k', 'good')
  await run('backup', backups, '--series')
  const time = new Date().toISOString()
  await bucket.set('k', 'bad')
  await carts.clear()
  await run('backup', backups, '--series')
  await carts.set('new', 'since the clear')
  const [now, ahead] = [0, 3_600_000].map((ms) => new Date(Date.now() + ms).toISOString())
  const answers: readonly [string, number, RegExp][] = [
    [`b --written-after ${time}`, 2, new RegExp(`add --at ${time}`)],
    [`b --written-after ${time} --at ${now}`, 0, /bad writes that it holds are not taken back/],
    [`b --at ${ahead}`, 2, /--at \S+ is in the future/],
    [`b --at ${time} --written-after ${ahead}`, 2, /--written-after \S+ is in the future/],
    [`b --at ${time} --prefix k*`, 1, /no key of the bucket b that begins with k\*/],
    ['carts', 1, /no key of the bucket carts/],
    ['carts --prune', 1, /no key of the bucket carts/],
  ]
  const overwrite = ['restore', backups, '--url', node.url, '--overwrite', '--bucket']
  for (const [flags, code, message] of answers) {
    const ended = await rotunda([...overwrite, ...flags.split(' ')])
    t.is(ended.code, code, flags)
    t.regex(ended.stderr, message)
  }
  const pruned = await run(...overwrite, 'carts', '--at', time, '--prune', '--prefix', 'new')
  t.regex(pruned.said, /^0 keys read, 0 restored, 1 deleted$/m)
})

test.serial('an overwrite destroys nothing that a flawed backup cannot speak for', async (t) => {
  const { cluster, node, db, backups, run, restore, put, shown } = await world(t, 1)
  const bucket = db.bucket<string>('b')
  await put('/v1/kv/b/ending', 'good', 'ttl=3600')
  await run('backup', backups)
  const manifest = (await manifests.load(backups))!
  const prune = ['--bucket', 'b', '--overwrite', '--prune']

  // Its host's clock was a day ahead.
  await manifests.save(backups, { ...manifest, begun: new Date(Date.now() + 86_400_000).toISOString() })
  t.like(await restore(...prune), { same: 1, removed: 0 })

  // A key was only on a member that it could not ask.
  await bucket.set('missed', 'good')
  const begunMs = Date.now() + 5
  await until('the clock has moved on', () => Date.now() > begunMs + 5)
  await manifests.save(backups, { ...manifest, begun: new Date(begunMs).toISOString(), absent: ['n2'] })
  await bucket.set('added', 'bad')
  t.regex((await restore(...prune)).stderr, /only n2 held/)
  t.deepEqual(Object.keys(await shown('b')), ['ending', 'missed'])

  // The changes of its last point are lost.
  const series = join(cluster.directory, 'series')
  await run('backup', series, '--series')
  await bucket.set('missed', 'newer')
  await run('backup', series, '--series')
  rmSync(join(series, 'rows', readdirSync(join(series, 'rows')).sort()[1]!), { recursive: true })
  const salvage = ['restore', series, '--bucket', 'b', '--salvage', '--url', node.url]
  t.is((await rotunda([...salvage, '--overwrite'])).code, 1)
  t.is((await bucket.get('missed')).value, 'newer')
  t.regex((await rotunda(salvage)).stderr, /as in an earlier point/)
})

variant(test.serial)(
  'each process of a node is reached after a listing has left a connection open',
  async (t) => {
    const { node } = await world(t, 1, ['--cores', '2'])
    await untilRebalanced([node], ['n1', 'n1/2'])
    const members = await HttpMembers.find(new URL(node.url))
    t.teardown(() => members.close())
    const [first, second] = members.all.toSorted((one, other) => one.name.length - other.name.length)
    await members.ask(first!, { method: 'GET', path: '/v1/atomic/b' }, false)
    t.is((await members.view(second!))?.self, second!.id)
  },
)

/** Kills the command as soon as `when` holds. */
async function killed(t: ExecutionContext, args: readonly string[], when: () => boolean): Promise<void> {
  const child = spawn(process.execPath, [LAUNCHER, ...args], { env: cleanEnvironment(), stdio: 'ignore' })
  const closed = once(child, 'close')
  while (!when() && child.exitCode === null) await sleep(1)
  child.kill('SIGKILL')
  t.is((await closed)[1], 'SIGKILL', `${args[0]} had not ended`)
}

variant(test.serial)(
  'killed, a backup goes on with the newest values, and an overwrite misses no key',
  async (t) => {
    const { cluster, db, node, backups, run, restore, shown } = await world(t, 1)
    const bucket = db.bucket<string>('b')
    const setAll = (value: string) =>
      bucket.setMany(Array.from({ length: 600 }, (_, key) => [`k${key}`, value]))
    const count = (directory: string, end: string) =>
      existsSync(directory)
        ? readdirSync(directory, { recursive: true }).filter((name) => `${name}`.endsWith(end)).length
        : 0
    await setAll('last week')
    await killed(t, ['backup', backups, '--url', node.url], () => count(backups, '.rows') > 20)
    const series = join(cluster.directory, 'series')
    await killed(t, ['backup', series, '--series', '--url', node.url], () => count(series, '.rows') > 20)
    await setAll('this week')
    const wanted = await shown('b')
    t.regex((await run('backup', backups)).stderr, /continuing the backup/)
    await run('backup', series, '--series')
    for (const from of [backups, series]) t.deepEqual(await shown('b', '--from', from), wanted)
    t.is(readdirSync(join(series, 'rows')).length, 1)

    await bucket.clear()
    const flags = ['--bucket', 'b', '--overwrite']
    await killed(t, ['restore', backups, ...flags, '--url', node.url], () => count(backups, '.progress') > 0)
    await setAll('the bad release went on')
    const continued = await restore(...flags)
    t.regex(continued.stderr, /continuing where it stopped/)
    t.like(continued, { keys: 600, changed: 600 })
    t.deepEqual(await shown('b'), wanted)
  },
)
