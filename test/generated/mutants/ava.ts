/**
 * Takes AVA's place in the instrumented copy, so that one warm process can run single tests again and again. AVA starts
 * two processes for each run of a file, which costs more than most files do. A test that needs more of AVA than this
 * fails without a mutant, and is left out.
 */
import assert from 'node:assert/strict'
import { isDeepStrictEqual } from 'node:util'

type Body = (t: object, ...args: unknown[]) => unknown

type Hook = () => Promise<void>

/** What a test file declares. */
export class Suite {
  /** By title. */
  readonly tests = new Map<string, () => Promise<void>>()
  readonly before: Hook[] = []
  readonly afterEach: Hook[] = []
  readonly after: Hook[] = []
}

let declared = new Suite()

export async function declaredBy(load: () => Promise<unknown>): Promise<Suite> {
  declared = new Suite()
  await load()
  return declared
}

/** The parts of `actual` that `selector` names. */
function selected(actual: unknown, selector: unknown): unknown {
  const isPlain = Array.isArray(selector) || selector?.constructor === Object
  if (!isPlain || Object.keys(selector!).length === 0 || typeof actual !== 'object' || actual === null)
    return actual
  const parts = Object.entries(selector!).map(([key, part]) => [
    key,
    selected(Reflect.get(actual, key), part),
  ])
  return Object.assign(Array.isArray(selector) ? [] : {}, Object.fromEntries(parts))
}

/** AVA takes an object without a prototype for a plain one. fast-check makes such objects. */
function withPrototypes(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(withPrototypes)
  if (typeof value !== 'object' || value === null) return value
  if (![null, Object.prototype].includes(Object.getPrototypeOf(value))) return value
  return Object.fromEntries(Object.entries(value).map(([key, part]) => [key, withPrototypes(part)]))
}

function deepEqual(actual: unknown, expected: unknown): void {
  if (!isDeepStrictEqual(actual, expected)) assert.deepEqual(withPrototypes(actual), withPrototypes(expected))
}

interface Thrown {
  readonly instanceOf?: ErrorConstructor
  readonly is?: unknown
  readonly any?: boolean
}

function throws(run: () => unknown, { instanceOf = Error, is, any, ...fields }: Thrown = {}): unknown {
  try {
    run()
  } catch (error) {
    assert.equal(any || error instanceof instanceOf, true)
    if (is !== undefined) assert.equal(error, is)
    if (Object.keys(fields).length > 0) assert.throws(() => assert.fail(error as Error), fields)
    return error
  }
  return assert.fail('nothing was thrown')
}

type Work = Promise<unknown> | (() => Promise<unknown>)

async function throwsAsync(work: Work, expected = {}): Promise<unknown> {
  try {
    await (typeof work === 'function' ? work() : work)
  } catch (error) {
    return throws(() => {
      throw error
    }, expected)
  }
  return assert.fail('nothing was thrown')
}

const ASSERTIONS = {
  is: assert.equal,
  not: assert.notEqual,
  deepEqual,
  notDeepEqual: assert.notDeepEqual,
  regex: assert.match,
  notRegex: assert.doesNotMatch,
  fail: assert.fail,
  true: (value: unknown) => assert.equal(value, true),
  false: (value: unknown) => assert.equal(value, false),
  truthy: (value: unknown) => assert.equal(Boolean(value), true),
  falsy: (value: unknown) => assert.equal(Boolean(value), false),
  like: (actual: unknown, selector: unknown) => deepEqual(selected(actual, selector), selector),
  throws,
  notThrows: (run: () => unknown) => run(),
  throwsAsync,
  notThrowsAsync: async (work: Work) => void (await (typeof work === 'function' ? work() : work)),
  timeout() {},
  pass() {},
  plan() {},
  log() {},
}

/** As in AVA, a failed assertion fails the test even if the code under test catches its error. */
async function run(body: Body, title = '', args: unknown[] = []): Promise<void> {
  const teardowns: (() => unknown)[] = []
  const failures: unknown[] = []
  const assertions = Object.entries(ASSERTIONS).map(([name, assertion]) => [
    name,
    (...values: unknown[]) => {
      try {
        return Reflect.apply(assertion, undefined, values) ?? true
      } catch (error) {
        failures.push(error)
        throw error
      }
    },
  ])
  const teardown = (undo: () => unknown) => teardowns.unshift(undo)
  try {
    await body({ ...Object.fromEntries(assertions), title, teardown }, ...args)
  } finally {
    for (const undo of teardowns) await undo()
  }
  if (failures.length > 0) throw failures[0]
}

function test(title: string, body: Body, ...args: unknown[]): void {
  declared.tests.set(title, () => run(body, title, args))
}

function hook(kind: 'before' | 'afterEach' | 'after') {
  const add = (body: Body) => void declared[kind].push(() => run(body))
  return Object.assign(add, { always: add })
}

export const ava = Object.assign(test, {
  serial: test,
  skip() {},
  macro: (body: Body) => body,
  before: hook('before'),
  afterEach: hook('afterEach'),
  after: hook('after'),
})
