/** An index's life by commands: creation, queries, usage, backups of each kind, and a build that waits. */
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import test from 'ava'
import { startNode } from '../../../../src/index.js'
import { makeRowKey } from '../../../../src/kernel/index.js'
import { makeBackup } from '../../../support/model/made-backup.js'
import { objectOf } from '../../../support/model/objects.js'
import { rotunda } from '../../../support/processes/run.js'
import { until } from '../../../support/processes/until.js'

const root = mkdtempSync(join(tmpdir(), 'rotunda-indexes-'))
const [data, series] = [join(root, 'data'), join(root, 'series')]
const options = { name: 'n1', data, listen: '127.0.0.1:0', peerListen: '127.0.0.1:0' }
let node = await startNode(options)
test.after.always(async () => {
  await node.stop()
  rmSync(root, { recursive: true, force: true })
})

const STATUS = { bucket: 'orders', atomic: false, field: 'status' }
const TOTAL = { ...STATUS, field: 'sum/€' }
const GROUPED = { ...STATUS, grouped: true }
const ATOMIC = { ...STATUS, atomic: true }

async function run(line: string, ...paths: string[]): Promise<string> {
  const { code, stdout, stderr } = await rotunda([...line.split(' '), ...paths], {
    env: { ROTUNDA_URL: node.url },
  })
  return code === 0 ? `${stdout}` : `exit code ${code}: ${stdout}${stderr}`
}

test.serial('indexes are created, queried and measured', async (t) => {
  await node.bucket('orders').set('a', { status: 'paid', 'sum/€': 5 })
  await node.bucket('orders').set('b', { status: 'open', 'sum/€': -1 })
  await node.atomic('orders').create('c', { status: 'paid' })
  for (const rest of ['status', 'sum/€', 'status --atomic'])
    t.regex(await run(`index create orders ${rest} --wait`), /is ready/)
  t.is(await run('list orders --index status --equals "paid"'), 'a\n')
  t.is(await run('list orders --index sum/€ --from -1 --below 6'), 'b\na\n')
  t.is(await run('list orders --atomic --index status --starts-with "p" --values'), 'c\t{"status":"paid"}\n')
  t.regex(await run('usage'), /^status of orders \(atomic\) +[1-9]\d \w+ +ready$/m)
})

test.serial('a restore creates the missing indexes of the buckets that it writes', async (t) => {
  await node.bucket('empty').index('f').create()
  t.regex(await run('backup --series', series), /^3 keys/)
  t.regex(await run('index drop orders status --atomic'), /^Dropped/)
  await node.bucket('empty').index('f').drop()
  const created = async (flags: string) =>
    JSON.parse(await run(`restore --json ${flags}`, series)).indexes.created
  t.deepEqual(await created('--dry-run'), [{ bucket: 'empty', atomic: false, field: 'f' }, ATOMIC])
  t.deepEqual(
    await created('--dry-run --bucket orders --into copy'),
    [STATUS, TOTAL].map((one) => ({ ...one, bucket: 'copy' })),
  )
  t.regex(await run('restore --bucket orders', series), /index on status of orders \(atomic\) is being built/)
  t.is(await node.atomic('orders').index('status').count({ timeoutMs: 60_000 }), 1)
})

test.serial('a grouped index is told from the plain one by commands, usage and a restore', async (t) => {
  await node.bucket('orders').set('acme/1', { status: 'paid' })
  t.regex(await run('index create orders status --grouped --wait'), /status \(grouped\) of orders is ready/)
  t.regex(await run('index list orders'), /^status +ready\nstatus \(grouped\) +ready$/m)
  t.regex(await run('usage'), /^status \(grouped\) of orders +[1-9]\d \w+ +ready$/m)
  await run('backup', join(root, 'grouped'))
  t.regex(await run('index drop orders status --grouped'), /^Dropped/)
  t.deepEqual(JSON.parse(await run('restore --json', join(root, 'grouped'))).indexes.created, [GROUPED])
  await node.bucket('orders').index('status', { grouped: true }).count({ prefix: 'acme/', timeoutMs: 60_000 })
  t.is(await run('list orders --index status --grouped --prefix acme/ --from "a"'), 'acme/1\n')
})

test.serial('a restore counts the keys of a bucket that was not grouped yet in the backup', async (t) => {
  const rows = ['a/1', 'a/2', 'b/1', 'c'].map((key) => ({
    rowKey: makeRowKey(Buffer.from('old@grouped'), Buffer.from(key), false),
    object: objectOf('a', { value: key }),
  }))
  const made = mkdtempSync(join(root, 'made-'))
  await makeBackup(
    made,
    Array.from({ length: 256 }, (_, range) => rows.filter(({ rowKey }) => rowKey[0] === range)),
  )
  const restored = async () => JSON.parse(await run('restore --json', made))
  t.like(await restored(), { keys: 4, written: 4, returned: 4 })
  await node.bucket('old@grouped').delete('a/2')
  t.like(await restored(), { keys: 4, written: 0, returned: 0, same: 3, deleted: 1 })
  t.is(await run('list old@grouped --prefix a/'), 'a/1\n')
})

test.serial('a backup of a data directory has the indexes that are not dropped', async (t) => {
  await node.stop()
  const { indexes } = JSON.parse(await run('backup --json --data', data, join(root, 'copy')))
  t.deepEqual(indexes, [STATUS, TOTAL, ATOMIC, GROUPED])
})

test.serial('several fields are typed and shown with commas, and come back from a backup', async (t) => {
  node = await startNode(options)
  await node.bucket('sales').setMany([
    ['a', { city: 'bonn', status: 'open', total: 30, 'net, €': 1 }],
    ['b', { city: 'bonn', status: 'open', total: 9 }],
    ['c', { city: 'bonn', status: 'paid', total: 40 }],
    ['d', { city: 'kiel', status: 'open', total: 50 }],
  ])
  const [fields, query] = ['city,status,total', 'list sales --index city,status,total']
  t.is(await run(`index create sales ${fields} --wait`), `The index on ${fields} of sales is ready.\n`)
  t.is(await run(`${query} --equals ["bonn","open"]`), 'b\na\n')
  t.is(await run(`${query} --one-of [["bonn","open"],["kiel","open"]] --from 10`), 'a\nd\n')
  t.regex(await run(`${query} --equals [bonn,open,9]`), /^exit code 2.*'\["bonn","open",9\]'/s)
  t.regex(await run('list sales --index status,city'), /no index on just the fields "status", "city"/)
  t.regex(await run('index create sales', 'net, €'), /^exit code 2.*space after a comma/s)
  t.regex(await run('index create sales a,b,c,d,e'), /^exit code 2.*up to 4 different/s)
  await run('index create sales --wait', 'net\\, €')
  t.is(await run('list sales --index', 'net\\, €'), 'a\n')
  t.regex(await run('index list sales'), /^city,status,total +ready\nnet\\, € +ready$/m)

  await run('backup', join(root, 'several'))
  t.regex(await run(`index drop sales ${fields}`), /^Dropped/)
  t.regex(await run('restore', join(root, 'several')), /index on city,status,total of sales is being built/)
  const restored = node.documents('sales').index(['city', 'status', 'total'])
  t.is(await restored.count({ equals: ['bonn'], timeoutMs: 60_000 }), 3)
  await node.stop()
})

test.serial('the doctor says why a build waits, and the member stays settled', async (t) => {
  node = await startNode({ ...options, freeSpaceFloor: '1PiB' })
  const get = (path: string) => fetch(node.url + path)
  await until('the disk counts as full', async () =>
    (await (await get('/v1/cluster')).text()).includes('"isFull":true'),
  )
  t.regex(await run('index create orders note,city'), /exists/)
  await until('the build waits', async () =>
    /^rotunda_indexes_waiting 1/m.test(await (await get('/metrics')).text()),
  )
  t.regex(
    await run('doctor --json'),
    /n1 has not built the index on note,city: 0 % done, n1 waits for free disk space/,
  )
  t.is((await get('/health/settled')).status, 200)
})
