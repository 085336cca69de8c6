/**
 * Follows the manual's steps for the image and Compose, with Podman as `docker`. No image is pulled: the base images
 * are stand-ins made of Debian's packages. One holds this checkout's core, so Rust is not compiled again.
 */
import assert from 'node:assert/strict'
import { cpSync, mkdirSync, rmSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { ROOT, say } from '../../../../../native/prepare/run.mjs'
import { debianPackages, output, quoted, shellScript, WORK } from '../tools.mjs'
import { CA_BUNDLE, debian } from './debian.mjs'
import { eventually, inLab, shell } from './lab.mjs'
import { blocksOf } from './pages.mjs'

const FOLDER = path.join(WORK, 'containers')
const env = {
  ...process.env,
  PATH: `${FOLDER}/bin:${process.env.PATH}`,
  CONTAINERS_CONF: `${FOLDER}/containers.conf`,
  CONTAINERS_STORAGE_CONF: `${FOLDER}/storage.conf`,
}

export async function containers() {
  const base = await debian()
  await debianPackages('podman', 'podman-compose', 'buildah', 'runc', 'netavark', 'aardvark-dns', 'iptables')
  return { check: () => inLab((lab) => check(lab, base)) }
}

async function check(lab, base) {
  const [build] = blocksOf('operate/containers.md', 'Containers', 1)
  rmSync(FOLDER, { recursive: true, force: true })
  await podmanAsDocker(lab)
  say('containers: building the image')
  await standIns(base)
  await shell(build, { cwd: ROOT, env })
  await useImage(lab)
}

async function useImage(lab) {
  const compose = blocksOf('operate/containers.md', 'Docker Compose', 2).join('')
  const [dev] = blocksOf('operate/containers.md', 'A cluster for development', 1)
  const network = await lab.network('compose')
  const run = (script) =>
    output('nsenter', [`--net=/run/netns/${network}`, 'sh', '-ec', script], { cwd: FOLDER, env })
  const rotunda = (args) => run(`${quoted(process.execPath)} ${quoted(`${ROOT}/native/rotunda.cjs`)} ${args}`)
  lab.atEnd(() => run('podman rm --all --force --time 0'))

  say('containers: three nodes with Compose')
  const file = 'examples/deployment/compose.yaml'
  cpSync(path.join(ROOT, file), path.join(FOLDER, file))
  await run(compose)
  const url = '--url "$(cat examples/deployment/root.url)"'
  await rotunda(`put carts alice milk ${url}`)
  await run('cd examples/deployment; docker compose down; docker compose up --wait')
  assert.equal(await rotunda(`get carts alice ${url}`), 'milk')
  const { condition } = JSON.parse(await rotunda(`status --json ${url}`))
  assert.equal(condition.means.memoryLimitBytes, 2 ** 30)
  await run('cd examples/deployment; docker compose down')

  say('containers: a cluster for development')
  await run(dev)
  await eventually(() => rotunda('put carts bob eggs --url 127.0.0.1:7402'))
  assert.equal(await rotunda('get carts bob'), 'eggs')
}

/** Its images, containers and networks are apart from those of the host. */
async function podmanAsDocker(lab) {
  mkdirSync(FOLDER, { recursive: true })
  // Podman refuses a long path for this.
  const state = `/run/rotunda-${process.pid}`
  lab.atEnd(() => shell(`umount --recursive store/overlay || true; rm -rf store ${state}`, { cwd: FOLDER }))
  const files = await shell('ulimit -Hn')
  writeFileSync(
    env.CONTAINERS_STORAGE_CONF,
    `[storage]\ndriver = "overlay"\ngraphroot = "${FOLDER}/store"\nrunroot = "${state}"\n`,
  )
  writeFileSync(
    env.CONTAINERS_CONF,
    `[containers]
    default_ulimits = ["nofile=${files}:${files}", "nproc=4096:4096"]
    [engine]
    cgroup_manager = "cgroupfs"
    events_logger = "file"
    runtime = "runc"
    [network]
    network_backend = "netavark"
    network_config_dir = "${FOLDER}/networks"`,
  )
  // podman-compose has no --wait, and Podman runs health checks by itself only under systemd.
  shellScript(path.join(FOLDER, 'bin', 'docker'), [
    'case "$*" in',
    'build*) shift; exec buildah build --format docker --pull-never --network host "$@" ;;',
    '"compose up --wait") podman-compose up --detach',
    '  for id in $(podman ps --all --quiet); do timeout 300 sh -c "until podman healthcheck run $id; do sleep 5; done"; done ;;',
    // It also prints its own commands to standard output.
    `"compose exec"*) shift; all=$(podman-compose "$@"); echo "$all" | sed '1,/^podman exec/d; /^exit code/d' ;;`,
    'compose*) shift; exec podman-compose "$@" ;;',
    '*) exec podman "$@" ;;',
    'esac',
  ])
}

/** The stand-in for Rust has cargo, which the list of licences needs, and nothing to compile with. */
function standIns(base) {
  const script = `c=$(buildah from scratch); m=$(buildah mount $c)
    cp -a ${quoted(base)}/. "$m"; chroot "$m" useradd --create-home --uid 1000 node
    buildah config --env PATH=/usr/local/bin:/usr/sbin:/usr/bin --env NODE_EXTRA_CA_CERTS=${CA_BUNDLE} \
      --env npm_config_registry="$(npm config get registry)" $c
    buildah commit --quiet --rm $c docker.io/library/node:26-bookworm-slim
    c=$(buildah from --pull-never node:26-bookworm-slim)
    buildah copy --quiet $c native/kernel/build /source/native/kernel/build
    buildah commit --quiet --rm $c docker.io/library/node:26-bookworm
    c=$(buildah from scratch); m=$(buildah mount $c)/usr/local; rust=$(rustc --print sysroot)
    mkdir -p "$m/rustup" "$m/cargo/bin" "$m/cargo/lib"
    cp "$rust/bin/cargo" "$rust/bin/rustc" "$m/cargo/bin"; cp "$rust"/lib/lib* "$m/cargo/lib"
    buildah commit --quiet --rm $c docker.io/library/rust:1.100-slim-bookworm`
  return shell(script, { cwd: ROOT, env })
}
