/** Follows the manual's steps for systemd on three hosts, from the installation to the loss of the whole cluster. */
import assert from 'node:assert/strict'
import { cpSync, rmSync } from 'node:fs'
import path from 'node:path'
import { ROOT, say } from '../../../../../native/prepare/run.mjs'
import { debianPackages, output, WORK } from '../tools.mjs'
import { CA_BUNDLE, debian } from './debian.mjs'
import { copySystem, Host, ROOT_SHELL } from './host.mjs'
import { eventually, inLab, shell } from './lab.mjs'
import { blocksOf } from './pages.mjs'

const FOLDER = path.join(WORK, 'systemd')
const AS_ADMIN = '--config /etc/rotunda/config.json --token-file admin.token'
const DOCTOR = 'rotunda doctor --config /etc/rotunda/config.json || true'
const UNIT = '/etc/systemd/system/rotunda-backup.service'
const START_STORAGE =
  'mkdir -p /srv/backups; systemd-run --unit storage rclone serve webdav /srv --addr 10.0.0.3:8080'

export async function systemd() {
  const base = await debian()
  await debianPackages('systemd-container', 'procps')
  return { check: (tarball) => inLab((lab) => check(lab, base, tarball)) }
}

async function check(lab, base, tarball) {
  const [collect, install, start] = blocksOf('operate/systemd.md', 'Install and start', 3)
  const [statusToken, adminToken] = blocksOf('operate/systemd.md', 'Tokens', 2)
  const [timer, offsite] = blocksOf('operate/systemd.md', 'Hourly backups', 2)
  const [restore] = blocksOf('operate/systemd.md', 'Restore from the off-site copy', 1)

  say('systemd: installing on three hosts')
  const template = await installed(base, tarball, collect, install)
  const hub = await lab.network('hub')
  await shell(`ip -n ${hub} link add br0 up type bridge`)
  const hosts = []
  for (const number of [1, 2, 3]) hosts.push(await Host.create(lab, hub, template, number))
  const [first, second, third] = hosts
  const onAll = (script) =>
    Promise.all(hosts.map((host) => host.run(script.replace(/^address=\S+/m, `address=${host.address}`))))
  const untilReady = () =>
    eventually(() =>
      onAll(`journalctl _PID=$(systemctl show --value --property MainPID rotunda) | grep '"ready"'`),
    )
  for (const host of hosts) await host.boot()
  await onAll(start)
  await untilReady()
  await onAll(statusToken)
  await first.run(`${adminToken}\nrotunda put carts alice milk ${AS_ADMIN}`)

  say('systemd: a backup, and its off-site copy')
  const rcloneConf = `printf '[s3]\\ntype = webdav\\nurl = http://10.0.0.3:8080\\n' > rclone.conf`
  await third.run(START_STORAGE)
  await first.run(`${timer}\nsystemctl start rotunda-backup`)
  await first.run(`${rcloneConf}\n${offsite}\nsystemctl start rotunda-backup`)
  const points = async () => Number(await third.run('ls /srv/backups/rotunda/points | wc -l'))
  const before = await points()
  assert.ok(before >= 2)

  say('systemd: a backup that was missed runs at boot')
  await first.run(`rotunda put carts bob eggs ${AS_ADMIN}
    touch --date '2 hours ago' /var/lib/systemd/timers/stamp-rotunda-backup.timer`)
  await first.kill()
  await first.boot()
  await eventually(() => first.run("journalctl --boot --unit rotunda-backup | grep -E 'Finished|Failed'"))
  assert.equal(await first.run('systemctl show --value --property Result rotunda-backup'), 'success')
  assert.ok((await points()) > before)

  say('systemd: a restart asks the cluster first')
  await second.run('systemctl restart rotunda')
  assert.match(await second.run('journalctl --unit rotunda'), /Ok to stop db2/)

  say('systemd: all data is lost, and another host restores the off-site copy')
  await first.run(`systemctl disable --now rotunda-backup.timer; rm -r ${UNIT} /var/lib/rotunda-backups`)
  // Without its token, the unit cannot ask and so does not wait.
  await onAll('rm -f /etc/rotunda/*.token admin.token; systemctl stop rotunda; rm -r /var/lib/rotunda')
  await onAll('systemctl start rotunda')
  await untilReady()
  await onAll(statusToken)
  await second.run([adminToken, timer, rcloneConf, offsite, restore].join('\n'))
  assert.equal(await second.run(`rotunda get carts alice ${AS_ADMIN}`), 'milk')
  assert.equal(await second.run(`rotunda get carts bob ${AS_ADMIN}`), 'eggs')
  assert.doesNotMatch(await second.run(DOCTOR), /backup|rotunda:/)
}

/** A system with the package. It is installed once, and outside the lab, because npm needs its registry. */
async function installed(base, tarball, collect, install) {
  const [checkout, template] = [path.join(FOLDER, 'checkout'), path.join(FOLDER, 'template')]
  rmSync(FOLDER, { recursive: true, force: true })
  cpSync(tarball, path.join(checkout, 'dist/package', path.basename(tarball)))
  cpSync(path.join(ROOT, 'examples/deployment'), path.join(checkout, 'examples/deployment'), {
    recursive: true,
  })
  await shell(collect, { cwd: checkout })
  await copySystem(base, template)
  cpSync(path.join(checkout, 'dist/setup'), path.join(template, 'root'), { recursive: true })
  for (const file of ['/etc/hosts', '/etc/resolv.conf'])
    cpSync(file, path.join(template, file), { dereference: true })
  const npm = [
    `NODE_EXTRA_CA_CERTS=${CA_BUNDLE}`,
    `npm_config_registry=${await shell('npm config get registry')}`,
    'npm_config_audit=false',
    'npm_config_update_notifier=false',
  ]
  await output('chroot', [template, ...ROOT_SHELL, ...npm, 'sh', '-ec', `cd\n${install}`])
  return template
}
