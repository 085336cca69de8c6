/** The bootstrap cases that an operator meets. test/generated/property/bootstrap.test.ts checks that two clusters never form. */
import test from 'ava'
import { Bootstrap, type BootstrapEffect, type Newcomer } from '../../../../src/protocol/joining/bootstrap.js'
import type { BootstrapMessage } from '../../../../src/wire/messages.js'

const ALL = ['a:1', 'b:1', 'c:1']

type Step = (birth: Bootstrap, out: BootstrapEffect[]) => void

/** Nodes whose messages arrive as soon as all links stand. Ids are their names. */
class Nodes {
  readonly #waiting: { readonly from: string; readonly to: string; readonly message: BootstrapMessage }[] = []
  readonly births = new Map<string, Bootstrap>()
  readonly begun: string[] = []
  readonly #newcomers = new Map<string, Newcomer>()

  enter(name: string, list: readonly string[], more: { unfit?: string } = {}): Bootstrap {
    const address = `${name}:1`
    const { unfit } = more
    const birth = new Bootstrap({ self: name, ownAddress: address, list, unfit })
    this.#newcomers.set(name, { name, peerAddress: address })
    this.births.set(name, birth)
    return birth
  }

  /** All are connected with all. */
  connect(...names: readonly string[]): void {
    for (const one of names)
      for (const other of names)
        if (one !== other)
          this.#step(one, (birth, out) => birth.newcomerUp(other, this.#newcomers.get(other)!, out))
    this.#deliver()
  }

  run(name: string, step: Step): void {
    this.#step(name, step)
    this.#deliver()
  }

  #step(name: string, step: Step): void {
    const out: BootstrapEffect[] = []
    step(this.births.get(name)!, out)
    for (const effect of out) {
      if (effect.kind === 'begin') this.begun.push(name)
      else this.#waiting.push({ from: name, to: effect.to, message: effect.message })
    }
  }

  #deliver(): void {
    for (let next = this.#waiting.shift(); next !== undefined; next = this.#waiting.shift()) {
      const { from, to, message } = next
      this.#step(to, (birth, out) => birth.hear(from, message, out))
    }
  }

  tick(nowMs: number): void {
    for (const name of this.births.keys()) this.run(name, (birth, out) => birth.tick(nowMs, out))
  }
}

test('the first of the list begins when all others are there, and not before', (t) => {
  const room = new Nodes()
  for (const name of ['c', 'b', 'a']) room.enter(name, ALL)
  room.connect('a', 'b')
  room.births.get('b')!.failed('c:1', 'unreachable: connect ECONNREFUSED')
  room.tick(0)
  t.deepEqual(room.begun, [])
  t.is(room.births.get('b')!.waitsFor, 'it waits for c:1 (unreachable: connect ECONNREFUSED)')
  room.connect('a', 'b', 'c')
  t.deepEqual(room.begun, ['a'])
  t.is(room.births.get('c')!.waitsFor, 'it waits for a (a:1) to begin')
  t.is(room.births.get('b')!.nodes, 3)
})

test('a node alone on its list begins at once, also where the list spells localhost', (t) => {
  const room = new Nodes()
  room.enter('a', ['A:1'])
  room.tick(0)
  t.deepEqual(room.begun, ['a'])
  const birth = new Bootstrap({
    self: 'b',
    ownAddress: '127.0.0.1:1',
    list: ['localhost:1'],
    unfit: undefined,
  })
  const out: BootstrapEffect[] = []
  birth.tick(0, out)
  t.deepEqual(out, [{ kind: 'begin' }])
})

test('an address that only leads to a node may be a balancer’s: nobody begins by it, and all say what to write', (t) => {
  const room = new Nodes()
  for (const name of ['a', 'b']) room.enter(name, [`${name}:1`, 'any:1'])
  room.connect('a', 'b')
  const [a, b] = [room.births.get('a')!, room.births.get('b')!]
  a.reached('any:1', 'b')
  b.reached('any:1', 'b')
  room.tick(1000)
  t.deepEqual(room.begun, [])
  t.regex(a.waitsFor, /any:1 \(it leads to b, which tells others to dial b:1: .* --peer-advertise any:1/)
  t.regex(b.waitsFor, /any:1 \(it leads to this node, which tells others to dial b:1: /)
  t.deepEqual(a.indirectAddresses, ['any:1'], 'it may lead to a member when it is dialled again')
})

test('lists that name others: who is not on the list of somebody it needs waits, and says so', (t) => {
  const room = new Nodes()
  room.enter('a', ['a:1', 'b:1'])
  room.enter('b', ['b:1', 'c:1'])
  room.enter('c', ['b:1', 'c:1'])
  room.connect('a', 'b')
  room.tick(0)
  t.is(room.births.get('a')!.waitsFor, 'it waits for b (b:1): its --join does not name a:1')
  room.connect('a', 'b', 'c')
  t.deepEqual(room.begun, ['b'], 'the others agree, and a will find their cluster at b')
})

test('the list in another order: one of the two who stand first begins', (t) => {
  const room = new Nodes()
  room.enter('a', ['a:1', 'b:1'])
  room.enter('b', ['b:1', 'a:1'])
  room.connect('a', 'b')
  room.tick(0)
  t.is(room.begun.length, 1)
})

test('a node that is only told whom to join begins nothing, and holds nobody up', (t) => {
  const room = new Nodes()
  room.enter('b', ['a:1'])
  room.enter('c', ['a:1'])
  room.connect('b', 'c')
  room.tick(0)
  t.deepEqual(room.begun, [])
  t.is(
    room.births.get('b')!.waitsFor,
    'it waits for a:1 (not reached yet); it does not start one itself, as --join does not name its own address, b:1',
  )
  room.enter('a', ALL)
  room.connect('a', 'b', 'c')
  t.deepEqual(room.begun, ['a'])
})

test('a directory that lost its database begins nothing, and lets others', (t) => {
  const room = new Nodes()
  const unfit = 'this directory was used before'
  const lost = room.enter('a', ['a:1', 'b:1'], { unfit })
  room.enter('b', ['a:1', 'b:1'])
  room.tick(0)
  room.connect('a', 'b')
  t.deepEqual(room.begun, ['b'])
  const alone = new Nodes()
  t.is(alone.enter('a', ['a:1'], { unfit }).waitsFor, unfit)
  alone.tick(0)
  t.deepEqual(alone.begun, [])
  t.is(lost.waitsFor, 'it waits for b (b:1) to begin')
})

test('while a member of a cluster is there nobody begins another one', (t) => {
  const room = new Nodes()
  for (const name of ['a', 'b']) room.enter(name, ['a:1', 'b:1'])
  for (const name of ['a', 'b']) room.births.get(name)!.memberUp('c')
  room.connect('a', 'b')
  room.tick(0)
  t.deepEqual(room.begun, [])
  for (const name of ['a', 'b']) room.births.get(name)!.peerDown('c')
  room.tick(1000)
  t.deepEqual(room.begun, ['a'])
})
