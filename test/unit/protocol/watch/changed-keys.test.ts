import test from 'ava'
import { makeRowKey, visibleObject } from '../../../../src/kernel/index.js'
import { type ChangedKeyEffect, ChangedKeys } from '../../../../src/protocol/watch/changed-keys.js'
import { encodeExpiry } from '../../../../src/wire/watch.js'
import { objectOf } from '../../../support/model/objects.js'

const EXPIRY_MS = 1_000_000
const placement = { ring: { high: 1, low: 2 }, owners: ['a', 'b', 'c'], beyond: [] }
const remainder = visibleObject(objectOf('a', { value: 'offer', expiryMs: EXPIRY_MS }), EXPIRY_MS, false)
const bytes = encodeExpiry({ expiryMs: EXPIRY_MS, remainder })

function watched() {
  const keys = new ChangedKeys()
  const effects: ChangedKeyEffect[] = []
  const tick = (nowMs: number) => keys.tick(nowMs, effects)
  const tell = (by: string, name: string, nowMs: number) => {
    const notice = {
      rowKey: makeRowKey(Buffer.from('b'), Buffer.from(name)),
      kind: 'expired',
      bytes,
    } as const
    tick(nowMs)
    keys.tellExpiry({ by, notice, placement }, nowMs, EXPIRY_MS + nowMs, effects)
    for (const { key, object } of effects) key.shown = object
  }
  const named = (wanted: ChangedKeyEffect['kind']) =>
    effects.flatMap(({ kind, key }) => (kind === wanted ? key.name.at(-1) : [])).join('')
  return { keys, tell, tick, named }
}

test('expiries that replicas tell at different speeds are shown once, without reads', (t) => {
  const { keys, tell, named } = watched()
  const names = [...'012345']
  for (const name of names) tell('a', name, 0)
  for (const name of names) tell('b', name, 200 * Number(name))
  for (const name of names) tell('c', name, 3_000)
  t.deepEqual([named('show'), named('read'), keys.size], ['012345', '', 0])
})

test('an expiry that one replica has told is read when the others fall silent', (t) => {
  const { tell, tick, named } = watched()
  for (const name of '01') tell('a', name, 0)
  tell('b', '0', 200)
  tick(500)
  t.is(named('read'), '1')
})

test('an expiry that the other replicas have passed over does not wait for later ones', (t) => {
  const { tell, tick, named } = watched()
  tell('a', '0', 0)
  for (const by of 'ab') tell(by, '1', 250)
  tick(300)
  t.is(named('read'), '0')
})
