/** `rotunda bench` against a real node: it measures, and leaves nothing behind, also when it is stopped. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { text } from 'node:stream/consumers'
import test from 'ava'
import { ProcessCluster } from '../../../support/processes/cluster.js'
import { http } from '../../../support/processes/http.js'
import { cleanEnvironment, LAUNCHER, rotunda } from '../../../support/processes/run.js'
import { until } from '../../../support/processes/until.js'

const FLAGS = ['--engine', 'memory']
const keysOf = async (url: string): Promise<string[]> =>
  JSON.parse((await http('GET', `${url}/v1/kv/rotunda-bench`)).body.toString()).keys

test.serial('it measures, and deletes what it and a killed one have written', async (t) => {
  const { url } = (await ProcessCluster.start(t, { nodes: 1, flags: FLAGS })).nodes[0]!
  const left = `${(Date.now() - 3_600_000).toString(36)}-0123abcd%2F5`
  await http('PUT', `${url}/v1/kv/rotunda-bench/${left}`, { body: 'x' })
  await http('PUT', `${url}/v1/kv/rotunda-bench/mine`, { body: 'x' })
  const flags = '--seconds 1 --keys 50 --reads 80 --in-flight 8 --json --url'.split(' ')
  const ended = await rotunda(['bench', ...flags, url])
  t.deepEqual([ended.code, ended.stderr], [0, ''])
  const { reads, writes } = JSON.parse(ended.stdout.toString())
  t.true(reads.count > writes.count && writes.count > 0)
  t.true(reads.ms.p50 > 0 && reads.ms.p50 <= reads.ms.max)
  t.deepEqual(await keysOf(url), ['mine'])
})

const onPosix = process.platform === 'win32' ? test.skip : test.serial

onPosix('Ctrl-C ends it with what it has measured, and with nothing left', async (t) => {
  const { url } = (await ProcessCluster.start(t, { nodes: 1, flags: FLAGS })).nodes[0]!
  const args = [LAUNCHER, 'bench', '--seconds', '600', '--keys', '5', '--url', url]
  const child = spawn(process.execPath, args, { env: cleanEnvironment(), timeout: 60_000 })
  const told = text(child.stdout)
  await until('all keys are written', async () => (await keysOf(url)).length === 5)
  await new Promise((resolve) => setTimeout(resolve, 500))
  child.kill('SIGINT')
  const [code] = await once(child, 'exit')
  t.is(code, 0)
  t.regex(await told, /^[\d,]+ requests in \d+\.\d s, 64 under way at a time\n/)
  t.deepEqual(await keysOf(url), [])
})
