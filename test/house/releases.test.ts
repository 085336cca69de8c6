/** A change of the wire or storage version needs a new release number, or mixed clusters look uniform to the doctor and the alerts. */
import { existsSync, readFileSync } from 'node:fs'
import path from 'node:path'
import test from 'ava'
import { VERSION } from '../../src/common/version.js'
import { SPEAKS } from '../../src/wire/versions.js'
import { archiveOf } from '../real/releases/stored/archive.js'
import { dayOf, isInHistory, notRun, RELEASES, ROOT, releasedFile } from '../real/releases/table.js'

const read = (file: string) => readFileSync(path.join(ROOT, file), 'utf8')

test('the last release in the table is this package, with its wire and storage version', (t) => {
  t.deepEqual(
    RELEASES.at(-1),
    { version: VERSION, ref: `v${VERSION}`, wire: SPEAKS.wire.max, storage: SPEAKS.storage.max },
    'a new wire or storage version needs a higher version in package.json, and a new row in test/real/releases/table.ts',
  )
})

test('each release since 0.1.0 has a higher number than the one before', (t) => {
  const versions = RELEASES.map(({ version }) => version)
  const numbered = versions.slice(versions.lastIndexOf('0.1.0'))
  t.deepEqual(versions.slice(0, -numbered.length), ['0.1.0', '0.1.0'])
  t.deepEqual(numbered, [...new Set(numbered)].sort(new Intl.Collator('en', { numeric: true }).compare))
})

// This catches a row that was edited instead of added. The last one has no tag until it is released.
for (const release of RELEASES.filter((one) => one !== RELEASES.at(-1) || isInHistory(one))) {
  const canRun = isInHistory(release)
  const declare = canRun ? test : test.skip
  declare(`the row of ${release.ref} is what was released${canRun ? '' : ` (${notRun(release)})`}`, (t) => {
    const ranges = /SPEAKS\b.* wire: \{ min: \d+, max: (\d+) \}, storage: \{ min: \d+, max: (\d+) \}/
    const [, wire, storage] = ranges.exec(releasedFile(release, 'src/wire/versions.ts') ?? '') ?? []
    const { version } = JSON.parse(releasedFile(release, 'package.json')!)
    t.like(release, { version, wire: Number(wire), storage: Number(storage) })
    const commit = release.ref.startsWith('v') ? '' : `, commit ${release.ref}`
    const heading = `## [${version}]${commit} - ${dayOf(release)}`
    t.true(read('CHANGELOG.md').split('\n').includes(heading), `CHANGELOG.md lacks the line "${heading}"`)
  })
}

test('each release that the changelog has dated has an archive of its stored data', (t) => {
  const released = RELEASES.filter(
    ({ version }) => !read('CHANGELOG.md').includes(`## [${version}] - unreleased`),
  )
  const missing = released.filter((release) => !existsSync(archiveOf(release)))
  t.deepEqual(missing, [], 'run "npm run part -- archive", and commit its file')
})

test('every file that names the version names that of the package', (t) => {
  const places = {
    'package-lock.json': /"name": "rotunda",\s+"version": "(.+)"/g,
    'Cargo.toml': /^version = "(.+)"$/gm,
    'Cargo.lock': /^name = "rotunda-.+"\nversion = "(.+)"$/gm,
    'test/generated/fuzz/kernel/Cargo.lock': /^name = "rotunda-kernel"\nversion = "(.+)"$/gm,
    'examples/deployment/helm/Chart.yaml': /^(?:version|appVersion): (.+)$/gm,
    'docs/start/install.md': /rotunda-([\d.]+)\.tgz/g,
    'docs/operate/kubernetes.md': /\/rotunda:([\d.]+)/g,
  }
  for (const [file, pattern] of Object.entries(places))
    t.deepEqual([...new Set(Array.from(read(file).matchAll(pattern), ([, found]) => found))], [VERSION], file)
  t.is(/^## \[(\d.*?)\]/m.exec(read('CHANGELOG.md'))?.[1], VERSION, 'CHANGELOG.md')
})
