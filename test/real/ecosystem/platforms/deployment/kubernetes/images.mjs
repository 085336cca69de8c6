/** Makes images without a builder: a layer of Debian, one of the installed tarball, and the Dockerfile's settings. */
import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { ROOT } from '../../../../../../native/prepare/run.mjs'
import { quoted } from '../../tools.mjs'
import { shell } from '../lab.mjs'

/** Its one process holds the namespaces of a pod. */
export const SANDBOX_IMAGE = 'sandbox:1'

/** Writes `archive` in the format of `docker save`. Rotunda's image gets all the `names`. */
export async function writeImages(archive, base, tarball, names) {
  const cwd = `${archive}.parts`
  mkdirSync(cwd)
  await shell(
    `npm install --global --prefix root/usr/local --no-audit --no-fund --prefer-offline ${quoted(tarball)}
    tar --create --file rotunda.tar --directory root .
    tar --create --file debian.tar --directory ${quoted(base)} --exclude ./var --exclude ./usr/share --exclude ./dev .`,
    { cwd },
  )
  const Layers = ['debian.tar', 'rotunda.tar']
  const digests = (await shell(`sha256sum ${Layers.join(' ')}`, { cwd })).match(/^\w+/gm)
  const rootfs = { type: 'layers', diff_ids: digests.map((digest) => `sha256:${digest}`) }
  const write = (name, json) => writeFileSync(path.join(cwd, name), JSON.stringify(json))
  const image = (Config, RepoTags, config) => {
    write(Config, { os: 'linux', architecture: 'amd64', rootfs, config })
    return { Config, RepoTags, Layers }
  }
  const dockerfile = readFileSync(path.join(ROOT, 'examples/deployment/Dockerfile'), 'utf8')
  const last = (instruction) => dockerfile.split(`\n${instruction} `).at(-1).split('\n')[0]
  write('manifest.json', [
    image('sandbox.json', [SANDBOX_IMAGE], { Entrypoint: ['/usr/bin/sleep', 'infinity'] }),
    image('rotunda.json', names, {
      Env: ['PATH=/usr/local/bin:/usr/bin', ...last('ENV').split(' ')],
      Entrypoint: JSON.parse(last('ENTRYPOINT')),
      Cmd: JSON.parse(last('CMD')),
    }),
  ])
  await shell(`tar --create --file ${quoted(archive)} *.json *.tar`, { cwd })
  rmSync(cwd, { recursive: true })
}
