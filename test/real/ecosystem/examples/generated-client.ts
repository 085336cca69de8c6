/**
 * Generates clients from a node's /openapi.json with the commands of docs/develop/other-languages.md, and runs the programs in
 * generated/ with them. Each sends the changes of changes.json, and must store the same.
 *
 *   npm run part -- openapi [go] [java] [python]
 */

import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { delimiter, join } from 'node:path'
import { test } from 'node:test'
import { promisify } from 'node:util'
import { startNode } from '../../../../src/index.js'
import { OPERATORS } from '../../../../src/protocol/documents/change.js'
import { ROUTES } from '../../../../src/server/http/routes/index.js'
import { ROOT } from '../../../house/repository.js'
import { IS_FULL } from '../../../support/full-run.js'

const GO_GENERATOR = 'github.com/oapi-codegen/oapi-codegen/v2/cmd/oapi-codegen@v2.9.0'
const GO_RUNTIME = 'github.com/oapi-codegen/runtime v1.11.1'
const JAVA_GENERATOR = 'org.openapitools:openapi-generator-cli:7.27.0'
const PYTHON_GENERATOR = 'openapi-python-client==0.29.1'

const PROGRAMS = join(ROOT, 'test', 'real', 'ecosystem', 'examples', 'generated')
const PAGE = readFileSync(join(ROOT, 'docs/develop/other-languages.md'), 'utf8')
const PYTHON = process.platform === 'win32' ? 'python' : 'python3'

const CHANGES_TEXT = readFileSync(join(PROGRAMS, 'changes.json'), 'utf8')
const CHANGES = JSON.parse(CHANGES_TEXT) as { change: object; ttl?: string; stored: object }[]
/** What each of the changes finds. */
const FIRST = { name: 'Ann', role: 'admin', n: 5, tags: ['a'], home: { city: 'Bonn', zip: 1 } }

test('changes.json has every operator', () => {
  assert.deepEqual(new Set(CHANGES.flatMap(({ change }) => Object.keys(change))), new Set(OPERATORS))
})

/** A new folder with the openapi.json of a new node. */
interface Project {
  readonly folder: string
  readonly url: string
  run(program: string, ...args: string[]): Promise<unknown>
}

function block(start: string): string {
  return PAGE.split(`\`\`\`${start}`)[1]!.split('```')[0]!
}

function argumentsOf(command: string): string[] {
  return block(`sh\n${command}`).match(/[^\s'\\]+/g)!
}

/** Copies a program, which must contain the page's sample. Returns its text. */
function copyProgram(name: string, folder: string): string {
  const program = readFileSync(join(PROGRAMS, name), 'utf8')
  const [own, sample] = [program, block(name.split('.')[1]!)].map((code) => code.replace(/^[\t ]+/gm, ''))
  assert.ok(own!.includes(sample!), `${name} lacks the sample`)
  writeFileSync(join(folder, name), program)
  return program
}

async function go({ folder, run }: Project): Promise<void> {
  const calls = copyProgram('uses.go', folder).matchAll(/db\.(\w)(\w+?)With/g)
  const used = Array.from(calls, ([, first, rest]) => first!.toLowerCase() + rest)
  // All operations make 100,000 lines.
  const only = IS_FULL ? [] : [`-include-operation-ids=${used}`]
  const unoptimised = ['run', '-gcflags=all=-N -l -dwarf=false']
  writeFileSync(join(folder, 'go.mod'), `module uses\ngo 1.27.0\nrequire ${GO_RUNTIME}\n`)
  await run('go', ...unoptimised, GO_GENERATOR, ...only, ...argumentsOf('oapi-codegen'))
  await run('go', ...unoptimised, '-mod=mod', '.')
}

async function java({ folder, run }: Project): Promise<void> {
  const maven = (...args: string[]) => run('mvn', '--batch-mode', '--quiet', ...args)
  copyProgram('Uses.java', folder)
  await maven('dependency:copy', `-Dartifact=${JAVA_GENERATOR}`, '-DoutputDirectory=.', '-Dmdep.stripVersion')
  await run('java', '-jar', 'openapi-generator-cli.jar', ...argumentsOf('openapi-generator-cli'))
  await maven('compile', 'dependency:copy-dependencies')
  await run('java', '-cp', `target/classes${delimiter}target/dependency/*`, 'Uses.java')
}

async function python({ folder, url, run }: Project): Promise<void> {
  await run(PYTHON, '-m', 'pip', 'install', '--quiet', '--no-compile', '--target', folder, PYTHON_GENERATOR)
  // The hooks only format the code.
  writeFileSync(join(folder, 'config.json'), '{"post_hooks":[]}')
  await run(
    PYTHON,
    '-m',
    'openapi_python_client',
    ...argumentsOf('openapi-python-client'),
    '--config=config.json',
  )
  // The generator leaves out what it cannot read, and only warns.
  const modules = readdirSync(join(folder, 'rotunda_client', 'api', 'default'))
  assert.equal(modules.filter((name) => name !== '__init__.py').length, ROUTES.length)
  await run(PYTHON, join(PROGRAMS, 'uses.py'))
  await run(
    PYTHON,
    '-c',
    `${block('python').replace('http://127.0.0.1:7400', url)}assert answer.content == b"milk"`,
  )
}

const LANGUAGES = new Map(Object.entries({ go, java, python }))

for (const language of process.argv.length > 2 ? process.argv.slice(2) : ['python', 'go'])
  test(`a generated client in ${language}`, { timeout: 900_000 }, async (t) => {
    const use = LANGUAGES.get(language) ?? assert.fail(`the languages are ${[...LANGUAGES.keys()]}`)
    const folder = mkdtempSync(join(tmpdir(), 'rotunda-generated-'))
    t.after(() => rmSync(folder, { recursive: true, force: true }))
    const node = await startNode({
      name: 'a',
      engine: 'memory',
      listen: '127.0.0.1:0',
      peerListen: '127.0.0.1:0',
    })
    t.after(() => node.stop())
    writeFileSync(join(folder, 'openapi.json'), await (await fetch(`${node.url}/openapi.json`)).text())
    writeFileSync(join(folder, 'changes.json'), CHANGES_TEXT)
    const changed = node.documents('changes')
    for (const at of CHANGES.keys()) await changed.set(`${at}`, FIRST)
    const env = {
      ...process.env,
      ROTUNDA_URL: node.url,
      PYTHONPATH: folder,
      PYTHONDONTWRITEBYTECODE: '1',
      CGO_ENABLED: '0',
      // The compiler then spends less time on its garbage.
      GOGC: '800',
    }
    const options = { cwd: folder, env, signal: t.signal, maxBuffer: 2 ** 24 }
    await use({
      folder,
      url: node.url,
      run: (program, ...args) => promisify(execFile)(program, args, options),
    })
    for (const [at, { change, ttl, stored }] of CHANGES.entries()) {
      const { value, expiresAt } = await changed.get(`${at}`)
      assert.deepEqual([change, value, expiresAt !== undefined], [change, stored, ttl !== undefined])
    }
  })
