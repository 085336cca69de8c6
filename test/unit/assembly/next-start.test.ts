import { tmpdir } from 'node:os'
import test from 'ava'
import { NextStartCheck } from '../../../src/assembly/next-start.js'
import type { NodeConfig } from '../../../src/config/node-config.js'
import type { Secret } from '../../../src/io/secret.js'
import { until } from '../../support/processes/until.js'

test('a check that takes over a second is late until it has its result', async (t) => {
  const config = { dataDirectory: tmpdir(), secretFile: `${tmpdir()}/rotunda-no-such-secret` } as NodeConfig
  const next = new NextStartCheck(config, { keys: [] } as unknown as Secret)
  const told = new Promise((done) => next.check(() => done([next.isLate, next.fault])))
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1_050)
  t.deepEqual(await told, [true, undefined])
  await until('the check has ended', () => !next.isLate)
  t.regex(`${next.fault}`, /the secret file .* does not exist/)
})
