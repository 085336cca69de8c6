/** Checks the manifest and the types of a tarball with the tools of its users. They are fetched for this run alone. */
import { writeFileSync } from 'node:fs'
import path from 'node:path'
import { ROOT, run } from '../prepare/run.mjs'
import { npmScript } from './npm.mjs'

const TOOLS = ['publint@0.3.25', '@arethetypeswrong/cli@0.18.6']
/** What a program has beside the package. */
const LIBRARIES = [
  '@types/node@26',
  '@types/express-session@1',
  'keyv@5',
  'keyv6@npm:keyv@6',
  'fastify@5',
  '@fastify/cookie@11',
  '@fastify/session@11',
  '@fastify/rate-limit@11',
  'express-rate-limit@8',
]

const PROGRAM = `import fastifyRateLimit from '@fastify/rate-limit'
import fastifySession from '@fastify/session'
import { rateLimit } from 'express-rate-limit'
import session from 'express-session'
import fastify from 'fastify'
import { Keyv } from 'keyv'
import { Keyv as Keyv6 } from 'keyv6'
import { startNode } from 'rotunda'
import { rotundaStorage } from 'rotunda/better-auth'
import { open } from 'rotunda/client'
import { RotundaStore as LimitStore } from 'rotunda/express-rate-limit'
import { RotundaStore } from 'rotunda/express-session'
import { rotundaStore } from 'rotunda/fastify-rate-limit'
import { RotundaStore as FastifyStore } from 'rotunda/fastify-session'
import { KeyvRotunda } from 'rotunda/keyv'
import { createCacheHandler } from 'rotunda/next'
import { useMirror } from 'rotunda/react'
import { startTestCluster } from 'rotunda/testing'
import { rotundaDriver } from 'rotunda/unstorage'
const db = open('http://127.0.0.1:7400')
export const caches = [new Keyv(new KeyvRotunda(db)), new Keyv6(new KeyvRotunda(db))]
export const sessions = session({ store: new RotundaStore(db), secret: 's' })
export const limiter = rateLimit({ store: new LimitStore(db) })
fastify().register(fastifyRateLimit, { store: rotundaStore(db) })
fastify().register(fastifySession, { store: new FastifyStore(db), secret: 's' })
export const others = [rotundaStorage(db), rotundaDriver(db), createCacheHandler(() => db)]
const orders = db.documents<{ city: string; total: number }>('orders')
export const useTotal = (): number => useMirror(orders.index('city'), { equals: 'bonn' }).entries[0][1].total
const byTotal = orders.index(['city', 'total'])
export const useLarge = (city?: string) => useMirror(city ? byTotal : null, { equals: [city!], from: 5 })
// @ts-expect-error
export const useWrongTerm = () => useMirror(byTotal, { equals: [5] })
// @ts-expect-error
export const useWrongOption = () => useMirror(orders, { limt: 5 })
export const url: Promise<string> = startNode({ name: 'a' }).then((node) => node.url)
export const stopped = startTestCluster().then((cluster) => cluster.stop())
`

/** Runs a script, and returns its output if it fails. */
async function complaintOf(cwd, args) {
  let out = ''
  const onText = (text) => {
    out += text
  }
  const { code } = await run(process.execPath, args, { cwd, onText })
  return code === 0 ? undefined : `exit code ${code}: ${out}`
}

/** Named checks of `tarball`, which is installed in `folder`. The first one installs the tools into the folder above. */
export function typeChecks(tarball, folder) {
  const above = path.dirname(folder)
  const tool = (name, ...args) => complaintOf(above, [path.join(above, 'node_modules', name), ...args])
  const install = ['install', '--prefix', above, '--ignore-scripts', '--no-audit', ...TOOLS, ...LIBRARIES]
  const compile = () => {
    const files = ['program.mts', 'program.cts']
    for (const file of files) writeFileSync(path.join(folder, file), PROGRAM)
    const options = '--noEmit --strict --module nodenext --target es2022 --types node'.split(' ')
    return complaintOf(folder, [
      path.join(ROOT, 'node_modules', 'typescript', 'bin', 'tsc'),
      ...options,
      ...files,
    ])
  }
  return [
    ['the tools that check its types install', () => complaintOf(above, [npmScript(), ...install])],
    ['its types compile without skipLibCheck, as ES module and as CommonJS', compile],
    ['publint finds nothing', () => tool('publint/src/cli.js', 'run', tarball, '--strict')],
    [
      'attw finds nothing',
      () =>
        tool('@arethetypeswrong/cli/dist/index.js', tarball, '--no-definitely-typed', '--profile', 'node16'),
    ],
  ]
}
