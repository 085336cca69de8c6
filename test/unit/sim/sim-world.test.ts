/** Rules of the simulated world that checkers rely on. No node runs here. */
import test from 'ava'
import { RowBook } from '../../generated/sim/check/row-book.js'
import { Violations } from '../../generated/sim/check/violation.js'
import { Counters } from '../../generated/sim/counters.js'
import { Ledger } from '../../generated/sim/ledger.js'
import { Prng } from '../../generated/sim/prng.js'
import { configure } from '../../generated/sim/swarm.js'
import { Timeline } from '../../generated/sim/timeline.js'
import { Trace } from '../../generated/sim/trace.js'
import { World } from '../../generated/sim/world.js'

function worldOf(seed: number) {
  const config = configure(seed, { only: [], nodes: 4, cores: 2, clocksApartMs: 60_000 })
  const prng = new Prng(`world ${seed}`)
  const violations = new Violations(() => 0)
  const timeline = new Timeline(prng.split('timeline'), new Trace(false))
  const book = new RowBook(new Ledger(), violations)
  return {
    prng,
    world: new World(config, timeline, prng, undefined as never, book, violations, new Counters()),
  }
}

test('the processes of a machine share a wall clock through skew and jumps', (t) => {
  for (let seed = 1; seed <= 20; seed++) {
    const { world, prng } = worldOf(seed)
    world.jumpClock(prng.pick(world.allHosts), 500)
    world.setWrongClock(prng, 5_000)
    for (const [main, others] of world.cores)
      for (const { clock } of others) t.is(clock.wallMs(), main.clock.wallMs())
  }
})

test('healing reaches every host, although one leaves as it resumes', (t) => {
  const { world, prng } = worldOf(1)
  Object.defineProperties(world.hosts[0]!, {
    isStopped: { value: true },
    resume: { value: () => world.hosts.shift() },
  })
  for (const { disk } of world.hosts) disk.full = true
  world.heal(prng)
  t.deepEqual(
    world.hosts.map(({ disk }) => disk.full),
    [false, false, false],
  )
})
