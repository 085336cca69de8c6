/**
 * Each file of each engine meets each accident: after a clean stop, after a kill, and under the running node.
 *
 * One of three nodes may never give an old answer. A single node may, if it reports the loss. No start deletes an intact
 * file. The full run plays all cases, and other runs a draw. ACCIDENTS=PATTERN plays those whose names match.
 */
import { existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import test from 'ava'
import { IS_FULL } from '../../support/full-run.js'
import { MYSQLD, MysqlServer } from '../../support/processes/mysql-server.js'
import { until } from '../../support/processes/until.js'
import { Prng } from '../sim/prng.js'
import { FileScene, filesIn } from './file-scene.js'

const PATTERN = process.env.ACCIDENTS ?? (IS_FULL ? '' : undefined)
const DRAWN = 1
/** Every run plays these. */
const KNOWN = /^stop rows\/MANIFEST-\d+ last-byte-cut$|^running rows older$/

const flipped = (bytes: Buffer, at: number) => bytes.map((byte, index) => (index === at ? byte ^ 4 : byte))

/** The new contents of a file; undefined if it is gone. */
const ACCIDENTS: Record<string, (bytes: Buffer, older: Buffer) => Uint8Array | undefined> = {
  removed: () => undefined,
  emptied: (bytes) => bytes.subarray(0, 0),
  halved: (bytes) => bytes.subarray(0, bytes.length >> 1),
  'last-byte-cut': (bytes) => bytes.subarray(0, -1),
  'middle-flipped': (bytes) => flipped(bytes, bytes.length >> 1),
  'end-flipped': (bytes) => flipped(bytes, bytes.length - 3),
  'start-zeroed': (bytes) => Buffer.from(bytes).fill(0, 0, Math.min(bytes.length, 4096)),
  older: (_, older) => older,
}

/** These are only written, for people to read. They meet each accident together. */
const UNREAD = /^(rows\/(LOG|OPTIONS)|audit)/

interface Case {
  readonly name: string
  play(): Promise<string[]>
}

function spoiled(scene: FileScene, image: string, file: string, accident: string) {
  const [bytes, older] = [
    readFileSync(join(scene.directory(image), file)),
    join(scene.directory('older'), file),
  ]
  const after = ACCIDENTS[accident]!(bytes, existsSync(older) ? readFileSync(older) : bytes)
  return { after, differs: after === undefined || !bytes.equals(after) }
}

async function faultsOf(scene: FileScene, engine: string, isAlone: boolean): Promise<string[]> {
  const { victim } = scene
  const { wrong } = victim.isRunning ? await scene.read() : { wrong: [] }
  const faults = [...new Set(wrong)].map((call) => `a ${call} is wrong`)
  if (isAlone && faults.length > 0)
    await until('a report', () => !victim.isRunning || scene.reportsLoss(), 10_000).then(
      () => faults.splice(0),
      () => {},
    )
  if (victim.isRunning) return faults
  const { code, signal } = await victim.ended()
  // LMDB has no checksums, and may crash on a damaged file (docs/operate/engines.md).
  const isRefusal = signal
    ? engine === 'lmdb'
    : code === 1 && victim.lines.some((line) => line.startsWith('rotunda: '))
  return isRefusal ? faults : [...faults, `the node ends without a message: ${victim.lines.slice(-3)}`]
}

function* casesOf(scene: FileScene, engine: string, isAlone: boolean): Generator<Case> {
  const judge = () => faultsOf(scene, engine, isAlone)
  const whileDown = async (image: string, files: string[], spoil: () => unknown) => {
    await scene.restore(image)
    await spoil()
    const hasOpened =
      (await scene.start()) ||
      scene.victim.lines.some((line) => /no record of its node|was being read/.test(line))
    // An open moves the logs into a table, and the log engine compacts at once.
    const mustStay = hasOpened ? /\.sst$/ : /^rows\/(\d|MANIFEST|CURRENT|data)/
    const left = filesIn(scene.directory()).map((file) => basename(file))
    const intact = filesIn(scene.directory(image)).filter(
      (file) => mustStay.test(file) && !files.includes(file),
    )
    const deleted = intact.filter((file) => !left.includes(basename(file)))
    return [...deleted.map((file) => `${file} is deleted`), ...(await judge())]
  }

  /** Copies older files over the open ones. The write that follows must not hide that. */
  const whileRunning = async (kind: string) => {
    await scene.restore('stop')
    await scene.startSettled()
    await scene.write('open')
    await scene.save('before')
    await scene.write('paid')
    await sleep(500)
    scene.victim.signal('SIGSTOP')
    for (const file of filesIn(scene.directory('before')).filter((one) => kindOf(one).startsWith(kind)))
      writeFileSync(join(scene.directory(), file), readFileSync(join(scene.directory('before'), file)))
    scene.victim.signal('SIGCONT')
    if (kind === 'rows') await scene.restoreTable('before')
    await scene.victim.request('PUT', '/v1/kv/filler/later', { body: 'x' }).catch(() => {})
    const faults = await judge()
    await scene.victim.stop()
    await scene.start()
    return [...faults, ...(await judge()).map((fault) => `after a restart ${fault}`)]
  }

  for (const image of ['stop', 'kill']) {
    const all = filesIn(scene.directory(image))
    const groups = [
      all.filter((file) => UNREAD.test(file)),
      ...all.filter((file) => !UNREAD.test(file)).map((file) => [file]),
    ]
    for (const files of groups)
      for (const accident of Object.keys(ACCIDENTS)) {
        if (!files.some((file) => spoiled(scene, image, file, accident).differs)) continue
        const spoil = () => {
          for (const file of files) {
            const [path, { after }] = [join(scene.directory(), file), spoiled(scene, image, file, accident)]
            if (after === undefined) rmSync(path)
            else writeFileSync(path, after)
          }
        }
        yield { name: `${image} ${files[0]} ${accident}`, play: () => whileDown(image, files, spoil) }
      }
    if (engine === 'mysql')
      yield {
        name: `${image} table older`,
        play: () => whileDown(image, [], () => scene.restoreTable('older')),
      }
  }
  const kinds = filesIn(scene.directory('stop'))
    .filter((file) => !UNREAD.test(file))
    .map(kindOf)
  for (const kind of new Set(['rows', ...kinds]))
    yield { name: `running ${kind} older`, play: () => whileRunning(kind) }
}

/** Each start gives its files new numbers. */
function kindOf(file: string): string {
  return file.replace(/\d[\da-f]*/g, 'N')
}

/** Declares the tests of one engine. Each engine has a test file, since together they would outlast a file's deadline. */
export function testAccidents(engine: string): void {
  for (const nodes of [1, 3]) {
    const canRun = process.platform !== 'win32' && (engine !== 'mysql' || MYSQLD !== undefined)
    const title = `${engine}, ${nodes === 1 ? 'alone' : 'one of three'}: no accident of a file passes in silence`
    ;(canRun ? test.serial : test.serial.skip)(title, async (t) => {
      const mysql = engine === 'mysql' ? await MysqlServer.start() : undefined
      t.teardown(() => mysql?.remove())
      t.timeout(600_000)
      const all = [...casesOf(await FileScene.record(t, engine, nodes, mysql), engine, nodes === 1)]
      const drawn = new Prng(new Date().toDateString()).shuffled(all).slice(0, DRAWN)
      const cases = all.filter((one) =>
        PATTERN === undefined
          ? KNOWN.test(one.name) || drawn.includes(one)
          : new RegExp(PATTERN).test(one.name),
      )
      const faults: string[] = []
      for (const { name, play } of cases) {
        t.timeout(600_000)
        const found = await play().catch((error: Error) => [error.message])
        faults.push(...found.map((fault) => `${name}: ${fault}`))
      }
      t.log(`${cases.length} of ${all.length} cases`)
      t.deepEqual(faults, [])
    })
  }
}
