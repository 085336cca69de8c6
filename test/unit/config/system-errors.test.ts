import { readFileSync, writeSync } from 'node:fs'
import { resolve } from 'node:path'
import test from 'ava'
import { systemErrorText } from '../../../src/config/errors.js'

function thrownBy(act: () => unknown): unknown {
  try {
    act()
  } catch (error) {
    return error
  }
  throw new Error('nothing was thrown')
}

test('a system error names its file', (t) => {
  const path = resolve('/no/such/file')
  t.is(systemErrorText(thrownBy(() => readFileSync(path))), `${path} is missing`)
  const full = Object.assign(new Error('ENOSPC'), { code: 'ENOSPC', syscall: 'write' })
  t.is(systemErrorText(full), 'there is no room left on the disk for a resource that it needs (write)')
})

test('errors of node:os, which wrap the system error, are recognised', (t) => {
  const error = Object.assign(new Error('A system error occurred'), {
    code: 'ERR_SYSTEM_ERROR',
    info: { code: 'EMFILE', syscall: 'uv_interface_addresses' },
  })
  t.regex(systemErrorText(error)!, /more files: raise its limit/)
})

test('other errors get no text, since they are bugs', (t) => {
  for (const error of [
    new TypeError('x is undefined'),
    thrownBy(() => writeSync(-1, 'x')),
    'text',
    undefined,
  ])
    t.is(systemErrorText(error), undefined)
})
