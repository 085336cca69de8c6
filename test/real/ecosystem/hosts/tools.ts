/** `npm run part -- hosts`: the tarball with the real test runners, bundlers and package managers. They are fetched for this run, which takes minutes. */
import assert from 'node:assert/strict'
import { exec } from 'node:child_process'
import { cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { after, before, test } from 'node:test'
import { VERSION } from '../../../../src/common/version.js'
import { startTestCluster } from '../../../../src/testing/index.js'
import { ROOT } from '../../../house/repository.js'
import { TYPED_PROGRAM, withMaskedFrames } from './application.js'

const PACKAGES =
  'jest@30 jest-environment-jsdom@30 vitest@5 jsdom@31 next@16 react@19 react-dom@19 typescript@5 @types/node@26 @yarnpkg/cli-dist@4'

const scratch = mkdtempSync(join(tmpdir(), 'rotunda-hosts-'))
const tarball = join(scratch, 'packed', `rotunda-${VERSION}.tgz`)

function write(file: string, text: string): void {
  mkdirSync(dirname(join(scratch, file)), { recursive: true })
  writeFileSync(join(scratch, file), text)
}

/** Resolves with the standard output. Rejects with all output if the command fails. */
function run(command: string, folder = 'npm'): Promise<string> {
  const env = { ...process.env, NEXT_TELEMETRY_DISABLED: '1', YARN_ENABLE_TELEMETRY: '0' }
  return new Promise((resolve, reject) => {
    exec(command, { cwd: join(scratch, folder), env, timeout: 600_000 }, (error, stdout) =>
      error === null ? resolve(stdout) : reject(new Error(`${error.message}\n${stdout}`)),
    )
  })
}

before(async () => {
  write('npm/package.json', '{ "private": true }')
  await run(`node "${join(ROOT, 'native/packaging/pack.mjs')}" --out "${dirname(tarball)}"`)
  await run(`npm install --ignore-scripts --no-audit --no-fund ${PACKAGES} "${tarball}"`)
  cpSync(join(ROOT, 'test/real/ecosystem/hosts/scenarios.cjs'), join(scratch, 'npm/scenarios.cjs'))
})
after(() => rmSync(scratch, { recursive: true, force: true, maxRetries: 5 }))

for (const environment of ['node', 'jsdom']) {
  test(`Jest in its default mode, with ${environment}`, async () => {
    write(
      'npm/jest.test.js',
      `const rotunda = { ...require('rotunda'), ...require('rotunda/client'), ...require('rotunda/testing') }
      require('./scenarios.cjs')({ test, expect, timers: jest }, rotunda)`,
    )
    await run(`npx jest --env=${environment} jest.test`)
  })

  test(`Vitest in threads, with ${environment} and timers faked before the imports`, async () => {
    write(
      'npm/vitest.test.mjs',
      `import { createRequire } from 'node:module'
      import { expect, test, vi } from 'vitest'
      vi.useFakeTimers()
      const rotunda = { ...(await import('rotunda')), ...(await import('rotunda/client')), ...(await import('rotunda/testing')) }
      createRequire(import.meta.url)('./scenarios.cjs')({ test, expect, timers: vi }, rotunda)`,
    )
    await run(`npx vitest run --pool=threads --environment=${environment} vitest.test`)
  })
}

for (const [module, resolution] of [
  ['node16', 'node16'],
  ['esnext', 'bundler'],
]) {
  test(`TypeScript 5 with ${resolution}`, async () => {
    write('npm/typed.ts', TYPED_PROGRAM)
    await run(
      `npx tsc --strict --noEmit --target es2022 --types node --module ${module} --moduleResolution ${resolution} typed.ts`,
    )
  })
}

test('a route of Next.js', async (t) => {
  const cluster = await startTestCluster()
  t.after(() => cluster.stop())
  // The build runs a static route, from its server bundle.
  write(
    'npm/site/app/cart/route.js',
    `import { connect } from 'rotunda/client'
    export const dynamic = 'force-static'
    export async function GET() {
      const db = await connect('${withMaskedFrames(cluster.urls[0]!)}', { direct: false })
      await db.bucket('b').set('k', 'x'.repeat(5000))
      return Response.json((await db.bucket('b').get('k')).value.length)
    }`,
  )
  await run('npx next build site')
  assert.equal(readFileSync(join(scratch, 'npm/site/.next/server/app/cart.body'), 'utf8'), '5000')
})

test("Yarn's Plug'n'Play", async () => {
  const registry = (await run('npm config get registry --loglevel=error')).trim()
  const yarn = (args: string) => run(`node ../npm/node_modules/@yarnpkg/cli-dist/bin/yarn.js ${args}`, 'yarn')
  write('yarn/package.json', JSON.stringify({ dependencies: { rotunda: `file:${tarball}` } }))
  write(
    'yarn/.yarnrc.yml',
    JSON.stringify({ npmRegistryServer: registry, enableImmutableInstalls: false, enableGlobalCache: false }),
  )
  const program = `startNode({ name: 'a', data: 'data', listen: '127.0.0.1:0', peerListen: '127.0.0.1:0' }).then(async (node) => {
    console.log('start ' + (await node.bucket('b').update('starts', (count = 0) => count + 1)).value)
    await node.stop()
  })`
  write('yarn/yarn.lock', '')
  write('yarn/app.mjs', `import { startNode } from 'rotunda'\n${program}`)
  write('yarn/app.cjs', `const { startNode } = require('rotunda')\n${program}`)
  await yarn('install')
  assert.equal(await yarn('node app.mjs'), 'start 1\n')
  assert.equal(await yarn('node app.cjs'), 'start 2\n')
})
