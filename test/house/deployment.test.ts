/** Checks the files for Docker, systemd, nginx and Grafana, since few test hosts can run those programs. */
import { readFileSync } from 'node:fs'
import path from 'node:path'
import test from 'ava'
import { limits } from '../../src/common/limits.js'
import { ROOT } from './repository.js'

const read = (file: string) => readFileSync(path.join(ROOT, file), 'utf8')

test('compose.yaml: each node has a volume of its own, with a name that Compose does not take for a drive', (t) => {
  const text = read('examples/deployment/compose.yaml')
  const mounted = [...text.matchAll(/volumes: \['([^':]+):\/data'\]/g)].map(([, name]) => name!)
  const declared = [...text.match(/^volumes: \{(.*)\}$/m)![1]!.matchAll(/([\w-]+): \{\}/g)].map(
    ([, name]) => name!,
  )
  t.is(new Set(mounted).size, 3)
  t.deepEqual(mounted, declared)
  t.true(mounted.every((name) => name.length > 1))
})

test('the manual publishes a development cluster on loopback only', (t) => {
  t.regex(read('docs/operate/containers.md'), /docker run -p 127\.0\.0\.1:\S+ --detach rotunda dev/)
})

test('the buffers of the nginx example hold the largest head', (t) => {
  for (const setting of [/large_client_header_buffers \d+ (\d+)k;/, /proxy_buffer_size (\d+)k;/])
    t.true(
      Number(setting.exec(read('docs/operate/proxies.md'))?.[1]) * 1024 >= limits.headBytes,
      setting.source,
    )
})

test('systemd pauses between restarts and never gives up', (t) => {
  const [unit, service] = read('examples/deployment/rotunda.service').split('[Service]')
  t.regex(unit!, /^StartLimitIntervalSec=0$/m)
  t.regex(service!, /^RestartSec=[1-9]/m)
})

test('the rates of the dashboard follow the scrape interval', (t) => {
  const windows = [...read('examples/monitoring/dashboard.json').matchAll(/\brate\(.*?\[(.*?)\]\)/g)]
  t.deepEqual(new Set(windows.map(([, window]) => window)), new Set(['$__rate_interval']))
})

test('the unit starts and stops a node under the name that the manual has recorded', (t) => {
  const unit = read('examples/deployment/rotunda.service')
  const [, file] = /^EnvironmentFile=-(\S+)$/m.exec(unit)!
  t.true(read('docs/reference/manual-setup.md').includes(`echo "ROTUNDA_NAME=$(hostname)" > ${file}\n`))
  t.deepEqual(unit.match(/^.*%H.*$/gm), ['Environment=ROTUNDA_NAME=%H'])
  t.is(unit.match(/^Exec(Start|Stop)=.*ROTUNDA_NAME/gm)?.length, 2)
})

test('the proxy examples repeat no write that could count twice', (t) => {
  const example = (name: string) =>
    read('docs/operate/proxies.md').split(`\`\`\`${name}`)[1]!.split('```')[0]!
  t.deepEqual(example('haproxy').match(/retry-on.*/g), ['retry-on conn-failure'])
  t.notRegex(example('nginx'), /non_idempotent/)
  t.regex(example('nginx'), /proxy_set_header Rotunda-Operation \$operation;/)
  const getsKey = new RegExp(/~(\S+) \$request_id~;/.exec(example('nginx'))![1]!)
  for (const request of ['PUT::/v1/atomic/b/k', 'DELETE::/v1/atomic64/Yg/aw']) t.regex(request, getsKey)
  for (const request of ['PUT:own:/v1/atomic/b/k', 'POST::/v1/atomic/b/k', 'PUT::/v1/kv/b/k'])
    t.notRegex(request, getsKey)
})
