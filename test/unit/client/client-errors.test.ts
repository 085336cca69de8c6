/** The classes of the client's errors, and what a copy of an error keeps. */
import test from 'ava'
import {
  amended,
  asIndeterminate,
  CodecError,
  RotundaError,
  repeatableAs,
  SiblingsError,
} from '../../../src/client/errors.js'

const FACTS = { code: 'TIMEOUT', message: 'late' } as const

test('instanceof tells the classes apart, also for errors of another copy of the client', (t) => {
  class OwnError extends RotundaError {}
  const ofOtherCopy = (name: string) =>
    Object.assign(new Error(), { [Symbol.for('rotunda.client-error')]: true, name })
  const classesOf = (value: unknown) =>
    [RotundaError, SiblingsError, CodecError, OwnError]
      .flatMap((one) => (value instanceof one ? one.name : []))
      .join()
  for (const [value, classes] of [
    [new RotundaError(FACTS), 'RotundaError'],
    [new SiblingsError('k', [], 'c'), 'RotundaError,SiblingsError'],
    [new CodecError('bad'), 'RotundaError,CodecError'],
    [new OwnError(FACTS), 'RotundaError,OwnError'],
    [ofOtherCopy('CodecError'), 'RotundaError,CodecError'],
    [ofOtherCopy('SiblingsError'), 'RotundaError,SiblingsError'],
    [Object.assign(new Error(), { name: 'CodecError' }), ''],
    [null, ''],
  ] as const)
    t.is(classesOf(value), classes)
})

test('an amended error keeps its other facts and its cause, and a subclass its own fields', (t) => {
  const facts = {
    ...FACTS,
    isRetryable: true,
    numbers: { got: 1 },
    reason: 'still-moving',
    cause: 'why',
  } as const
  t.like(amended(new RotundaError(facts), { code: 'UNREACHABLE' }), {
    ...facts,
    code: 'UNREACHABLE',
    written: 'no',
  })
  const doubtful = asIndeterminate(new CodecError('bad', undefined, ['issue']))
  t.like(doubtful, { name: 'CodecError', issues: ['issue'], isIndeterminate: true, written: 'maybe' })
  const foreign = new Error()
  t.is(asIndeterminate(foreign), foreign)
})

test('only an error of a write that may have happened names the operation to repeat', (t) => {
  const operationOf = (name: string | undefined, isIndeterminate: boolean, operation?: string) =>
    (repeatableAs(name, new RotundaError({ ...FACTS, isIndeterminate, operation })) as RotundaError).operation
  t.deepEqual(
    [operationOf('a', true), operationOf('a', false), operationOf(undefined, true, 'a')],
    ['a', undefined, undefined],
  )
})
