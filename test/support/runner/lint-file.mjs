/**
 * Formats and lints some files or folders: `npm run lint:file -- src/wire`.
 *
 * It leaves import cycles to `npm run lint`. While that rule is in its configuration, Biome reads the whole repository,
 * even with `--skip`.
 */
import { spawnSync } from 'node:child_process'
import { readFileSync, rmSync, writeFileSync } from 'node:fs'

/** It lies beside biome.json, because the paths in it are relative. */
const CONFIG = `biome.${process.pid}.json`

const config = JSON.parse(readFileSync('biome.json', 'utf8'), (key, value) =>
  key === 'noImportCycles' ? undefined : value,
)
const biome = [
  'node_modules/@biomejs/biome/bin/biome',
  'check',
  '--write',
  '--error-on-warnings',
  `--config-path=${CONFIG}`,
]
writeFileSync(CONFIG, JSON.stringify(config))
const { status } = spawnSync(process.execPath, [...biome, ...process.argv.slice(2)], { stdio: 'inherit' })
rmSync(CONFIG)
process.exitCode = status ?? 1
