/**
 * A user's first steps with the installed package. Every platform takes this same tour: in the workflows, in
 * `npm run part -- platforms`, and as part of `npm run part -- tarball`. It needs Node and npm, and no `npm ci`.
 *
 *   node native/packaging/tour.mjs TARBALL
 */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { readFileSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { say } from '../prepare/run.mjs'
import { freePorts, startNode } from './one-node.mjs'
import { UserProject } from './user-project.mjs'

const KEYS = 20
/** Under emulation, a request may miss its deadline while the code is cold. */
const ATTEMPTS = 10

export const TOUR = [
  ['the command prints its version, and the package can be imported', versionAndImport],
  ['a test cluster starts from CommonJS, holds a conflict, and lets the process end', testCluster],
  ['RocksDB keeps values through a kill, in a folder whose name is not ASCII', survivesKill('rocksdb')],
  ['the log engine does too', survivesKill('log')],
  ['a node with two cores takes values, and serves the dashboard', twoCores],
  ['three nodes take writes while one is down, and it returns', threeNodes],
  ['a backup is restored into a new node', backupAndRestore],
  ['a script runs under a lock, and its exit code is passed on', lockedScript],
].map(([name, step]) => [name, (project) => takeStep(step, project)])

/** Gives the step a function that starts nodes, and kills those that it leaves running. */
async function takeStep(step, project) {
  const starts = []
  const start = (name, ports, ...flags) => {
    starts.push(startIn(project, name, ports, flags))
    return starts.at(-1)
  }
  try {
    await step(project, start)
  } finally {
    for (const { value: node } of await Promise.allSettled(starts)) await node?.kill()
  }
}

/** Starts a node whose data is in the folder `José/数据/NAME`. */
async function startIn(project, name, [client, peer], flags) {
  const url = `http://127.0.0.1:${client}`
  const args = [
    ...['start', '--name', name, '--data', path.join('José', '数据', name), '--stop-with-parent'],
    ...['--listen', `127.0.0.1:${client}`, '--peer-listen', `127.0.0.1:${peer}`, ...flags],
    ...(flags.includes('--join') ? [] : ['--new-cluster']),
  ]
  const { command: script, folder: cwd, env } = project
  return { url, ...(await startNode({ script, args, cwd, env, urls: [url] })) }
}

async function stopCleanly(node) {
  await node.closeInput()
  assert.equal(node.exitCode(), 0, node.output())
}

/** Runs Node in the project, checks its exit code, and returns its output. */
async function outputOf(project, args, exitCode = 0) {
  const { code, out } = await project.node(args)
  assert.equal(code, exitCode, `${args.join(' ')} exited with ${code}:\n${out}`)
  return out
}

/** Repeats a request that the node has asked to be repeated. */
async function request(url, options) {
  for (let attempt = 1; ; attempt++) {
    const answer = await fetch(url, options)
    const text = await answer.text()
    if (answer.ok) return text
    if (answer.status < 503 || attempt === ATTEMPTS) assert.fail(`${url} answered ${answer.status}: ${text}`)
    await pause(1_000)
  }
}

function valueFor(bucket, key) {
  return `${bucket} ${key} `.repeat(100)
}

async function write({ url }, bucket) {
  for (let key = 0; key < KEYS; key++)
    await request(`${url}/v1/kv/${bucket}/${key}?replace=true`, {
      method: 'PUT',
      body: valueFor(bucket, key),
    })
}

async function readBack({ url }, bucket) {
  for (let key = 0; key < KEYS; key++)
    assert.equal(await request(`${url}/v1/kv/${bucket}/${key}`), valueFor(bucket, key))
}

async function versionAndImport(project) {
  const { version } = JSON.parse(readFileSync(path.join(project.installed, 'package.json'), 'utf8'))
  assert.equal((await outputOf(project, [project.command, '--version'])).trim(), version)
  await outputOf(project, ['--input-type=module', '-e', "import { startNode } from 'rotunda'"])
}

async function testCluster(project) {
  const script = `require('rotunda/testing').startTestCluster().then(async (cluster) => {
    for (let attempt = 1; ; attempt++) {
      try {
        await cluster.conflict('b', 'k' + attempt, [1, 2])
        console.log((await cluster.bucket('b').versions('k' + attempt)).versions.length + ' versions')
        break
      } catch (error) {
        if (!(error.isRetryable || error.isIndeterminate) || attempt === ${ATTEMPTS}) throw error
      }
    }
    await cluster.stop()
  })`
  assert.match(await outputOf(project, ['-e', script]), /^2 versions/m)
}

function survivesKill(engine) {
  return async (_project, start) => {
    const ports = await freePorts(2)
    const killed = await start(engine, ports, '--engine', engine)
    await write(killed, 'carts')
    await killed.kill()
    const restarted = await start(engine, ports, '--engine', engine)
    await readBack(restarted, 'carts')
    await stopCleanly(restarted)
  }
}

async function twoCores(_project, start) {
  const node = await start('cores', await freePorts(2), '--cores', '2')
  await write(node, 'carts')
  await readBack(node, 'carts')
  assert.match(await request(node.url, { headers: { Accept: 'text/html' } }), /<html/)
  await stopCleanly(node)
}

async function threeNodes(project, start) {
  writeFileSync(path.join(project.folder, 'secret'), randomBytes(32).toString('base64'), { mode: 0o600 })
  const ports = await freePorts(6)
  const peers = ports.slice(3)
  const flags = ['--secret-file', 'secret', '--join', peers.map((port) => `127.0.0.1:${port}`).join()]
  const member = (index) => start(`member-${index}`, [ports[index], peers[index]], ...flags)
  const [first, second, third] = await Promise.all([0, 1, 2].map(member))
  await write(first, 'before')
  await second.kill()
  await write(third, 'meanwhile')
  const returned = await member(1)
  await readBack(returned, 'before')
  await readBack(returned, 'meanwhile')
  // Its exit code depends on whether the returned node has caught up.
  const { out } = await project.node([project.command, 'status', '--url', first.url])
  for (const index of [0, 1, 2]) assert.match(out, new RegExp(`member-${index}`))
}

async function backupAndRestore(project, start) {
  const original = await start('original', await freePorts(2))
  await write(original, 'carts')
  await outputOf(project, [project.command, 'backup', 'last monday', '--url', original.url])
  await stopCleanly(original)
  const restored = await start('restored', await freePorts(2))
  await outputOf(project, [project.command, 'restore', 'last monday', '--url', restored.url])
  await readBack(restored, 'carts')
}

async function lockedScript(project, start) {
  const [name, text] =
    process.platform === 'win32'
      ? ['report.cmd', '@echo report for %1\r\n@exit /b 7\r\n']
      : ['report.sh', '#!/bin/sh\necho report for "$1"\nexit 7\n']
  writeFileSync(path.join(project.folder, name), text, { mode: 0o755 })
  const { url } = await start('locks', await freePorts(2))
  const args = [
    project.command,
    'lock',
    'jobs',
    'report',
    '--url',
    url,
    '--',
    `.${path.sep}${name}`,
    'monday',
  ]
  assert.match(await outputOf(project, args, 7), /report for "?monday/)
}

if (process.argv[1] === import.meta.filename) {
  if (process.argv.length !== 3) {
    process.stderr.write('Usage: node native/packaging/tour.mjs TARBALL\n')
    process.exit(2)
  }
  say(`Node ${process.versions.node} on ${process.platform}-${process.arch}`)
  const project = new UserProject()
  try {
    const passed = await project.check(path.resolve(process.argv[2]), TOUR)
    say(passed ? 'The tour has passed.' : 'The tour has failed.')
    process.exitCode = passed ? 0 : 1
  } finally {
    project.remove()
  }
}
