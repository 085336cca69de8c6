/** Follows the manual's steps for systemd on three hosts, from the installation to the loss of the whole cluster. */
import assert from 'node:assert/strict'
import { cpSync, rmSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { ROOT, say } from '../../../../../native/prepare/run.mjs'
import { debianPackages, output, WORK } from '../tools.mjs'
import { CA_BUNDLE, debian } from './debian.mjs'
import { copySystem, Host, ROOT_SHELL } from './host.mjs'
import { checkInitAndJoin } from './init-and-join.mjs'
import { eventually, inLab, shell } from './lab.mjs'

const FOLDER = path.join(WORK, 'systemd')
const UNIT = '/etc/systemd/system/rotunda-backup.service'
const START_STORAGE =
  'mkdir -p /srv/backups; systemd-run --unit storage rclone serve webdav /srv --addr 10.0.0.3:8080'

export async function systemd() {
  const base = await debian()
  await debianPackages('systemd-container', 'procps')
  return { check: (tarball) => inLab((lab) => check(lab, base, tarball)) }
}

async function check(lab, base, tarball) {
  // It is compiled only when the package has been packed.
  const { MANUAL } = await import('../../../../../dist/test/real/production/manual.js')
  const { start, timer, offsite, restoreOffsite } = MANUAL

  say('systemd: installing on three hosts')
  const template = await installed(base, tarball, MANUAL)
  const hub = await lab.network('hub')
  await shell(`ip -n ${hub} link add br0 up type bridge`)
  const hosts = []
  for (const number of [1, 2, 3]) hosts.push(await Host.create(lab, hub, template, number))
  const [first, second, third] = hosts
  const own = (text, { address }) =>
    text.replace(/10\.0\.0\.1(?=:7400|$)|(?<="peerListen": ")10\.0\.0\.1/gm, address)
  const onAll = (script) => Promise.all(hosts.map((host) => host.run(own(script, host))))
  await shell(MANUAL.makeCa, { cwd: FOLDER })
  for (const host of hosts) {
    await shell(own(MANUAL.makeCertificate, host), { cwd: FOLDER })
    cpSync(path.join(FOLDER, host.address), path.join(host.root, 'root'), { recursive: true })
    writeFileSync(path.join(host.root, 'root/config.json'), own(MANUAL.config, host))
  }
  const untilReady = () =>
    eventually(() =>
      onAll(`journalctl _PID=$(systemctl show --value --property MainPID rotunda) | grep '"ready"'`),
    )
  for (const host of hosts) await host.boot()
  await onAll(start)
  await untilReady()
  await onAll(MANUAL.hostTokens)
  await eventually(() => onAll(MANUAL.lastCheck))
  await first.run('rotunda put carts alice milk')

  say('systemd: a backup, and its off-site copy')
  const rcloneConf = `printf '[s3]\\ntype = webdav\\nurl = http://10.0.0.3:8080\\n' > rclone.conf`
  await third.run(START_STORAGE)
  await first.run(`${timer}\nsystemctl start rotunda-backup`)
  await first.run(`${rcloneConf}\n${offsite}\nsystemctl start rotunda-backup`)
  const points = async () => Number(await third.run('ls /srv/backups/rotunda/points | wc -l'))
  const before = await points()
  assert.ok(before >= 2)

  say('systemd: a backup that was missed runs at boot')
  await first.run(`rotunda put carts bob eggs
    touch --date '2 hours ago' /var/lib/systemd/timers/stamp-rotunda-backup.timer`)
  await first.kill()
  await first.boot()
  await eventually(() => first.run("journalctl --boot --unit rotunda-backup | grep -E 'Finished|Failed'"))
  assert.equal(await first.run('systemctl show --value --property Result rotunda-backup'), 'success')
  assert.ok((await points()) > before)

  say('systemd: a restart asks the cluster first')
  await second.run(own(MANUAL.restart, second))
  assert.match(await second.run('journalctl --unit rotunda'), /Ok to stop db2/)

  say('systemd: all data is lost, and another host restores the off-site copy')
  await first.run(`systemctl disable --now rotunda-backup.timer; rm -r ${UNIT} /var/lib/rotunda-backups`)
  // Without its token, the unit cannot ask and so does not wait.
  await onAll('rm -f /etc/rotunda/*.token; systemctl stop rotunda; rm -r /var/lib/rotunda')
  await onAll('systemctl start rotunda')
  await untilReady()
  await onAll(MANUAL.hostTokens)
  await second.run([timer, rcloneConf, offsite, restoreOffsite].join('\n'))
  assert.equal(await second.run('rotunda get carts alice'), 'milk')
  assert.equal(await second.run('rotunda get carts bob'), 'eggs')
  assert.match(await eventually(() => second.run('rotunda doctor')), /^All is well/)

  await checkInitAndJoin(hosts, MANUAL)
}

/** A system with the package. It is installed once, and outside the lab, because npm needs its registry. */
async function installed(base, tarball, { collect, makeSecret, install }) {
  const [checkout, template] = [path.join(FOLDER, 'checkout'), path.join(FOLDER, 'template')]
  rmSync(FOLDER, { recursive: true, force: true })
  cpSync(tarball, path.join(checkout, 'dist/package', path.basename(tarball)))
  cpSync(path.join(ROOT, 'examples/deployment'), path.join(checkout, 'examples/deployment'), {
    recursive: true,
  })
  await shell(collect + makeSecret, { cwd: checkout })
  await copySystem(base, template)
  cpSync(path.join(checkout, 'dist/setup'), path.join(template, 'root'), { recursive: true })
  for (const file of ['/etc/hosts', '/etc/resolv.conf'])
    cpSync(file, path.join(template, file), { dereference: true })
  const npm = [
    `NODE_EXTRA_CA_CERTS=${CA_BUNDLE}`,
    `npm_config_registry=${await shell('npm config get registry --loglevel=error')}`,
    'npm_config_audit=false',
    'npm_config_update_notifier=false',
  ]
  await output('chroot', [template, ...ROOT_SHELL, ...npm, 'sh', '-ec', `cd\n${install}`])
  return template
}
