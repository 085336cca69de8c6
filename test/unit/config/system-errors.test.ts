import { readFileSync, writeSync } from 'node:fs'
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

test('what the system refuses is said with the file that it is about', (t) => {
  t.is(systemErrorText(thrownBy(() => readFileSync('/no/such/file'))), '/no/such/file is missing')
  const full = Object.assign(new Error('ENOSPC'), { code: 'ENOSPC', syscall: 'write' })
  t.is(systemErrorText(full), 'there is no room left on the disk for a resource that it needs (write)')
})

test('errors of node:os, which wrap what the system said, are understood', (t) => {
  const error = Object.assign(new Error('A system error occurred'), {
    code: 'ERR_SYSTEM_ERROR',
    info: { code: 'EMFILE', syscall: 'uv_interface_addresses' },
  })
  t.regex(systemErrorText(error)!, /more files: raise its limit/)
})

test('everything else is a bug of ours', (t) => {
  for (const error of [
    new TypeError('x is undefined'),
    thrownBy(() => writeSync(-1, 'x')),
    'text',
    undefined,
  ])
    t.is(systemErrorText(error), undefined)
})
