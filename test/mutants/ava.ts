/**
 * Takes AVA's place in the instrumented copy, so that one warm process can run single tests again and again. AVA starts
 * two processes for each run of a file, which costs more than most files do. A test that needs more of AVA than this
 * fails without a mutant, and is left out.
 */
import assert from 'node:assert/strict'

type Body = (t: object, ...args: unknown[]) => unknown

/** By title. The worker empties it after each file. */
export const declared = new Map<string, () => Promise<void>>()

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

function throws(run: () => unknown, { instanceOf = Error, ...fields } = {}): unknown {
  try {
    run()
  } catch (error) {
    assert.equal(error instanceof instanceOf, true)
    if (Object.keys(fields).length > 0) assert.throws(() => assert.fail(error as Error), fields)
    return error
  }
  return assert.fail('nothing was thrown')
}

const ASSERTIONS = {
  is: assert.equal,
  not: assert.notEqual,
  deepEqual: assert.deepEqual,
  notDeepEqual: assert.notDeepEqual,
  regex: assert.match,
  notRegex: assert.doesNotMatch,
  fail: assert.fail,
  true: (value: unknown) => assert.equal(value, true),
  false: (value: unknown) => assert.equal(value, false),
  truthy: (value: unknown) => assert.equal(Boolean(value), true),
  like: (actual: unknown, selector: unknown) => assert.deepEqual(selected(actual, selector), selector),
  throws,
  notThrows: (run: () => unknown) => run(),
  pass() {},
  plan() {},
  log() {},
}

function test(title: string, body: Body, ...args: unknown[]): void {
  declared.set(title, async () => {
    const teardowns: (() => unknown)[] = []
    try {
      await body({ ...ASSERTIONS, teardown: (undo: () => unknown) => teardowns.unshift(undo) }, ...args)
    } finally {
      for (const undo of teardowns) await undo()
    }
  })
}

export const ava = Object.assign(test, { serial: test, macro: (body: Body) => body })
