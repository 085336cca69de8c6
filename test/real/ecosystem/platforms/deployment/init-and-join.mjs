/** `rotunda init` and `join` under a real systemd, with the flags that the unit has to allow. */
import assert from 'node:assert/strict'
import { say } from '../../../../../native/prepare/run.mjs'
import { eventually } from './lab.mjs'

/** Without its token, the unit cannot ask and so does not wait. */
const RESET = `rm -f /etc/rotunda/*.token
  systemctl disable --now rotunda rotunda-backup.timer || systemctl stop rotunda || true
  rm -rf /etc/rotunda /var/lib/rotunda /etc/systemd/system/rotunda* /etc/profile.d/rotunda.sh
  systemctl daemon-reload`

export async function checkInitAndJoin([first, second, third], { init, invite, join }) {
  say('systemd: init and join')
  await Promise.all([first, second, third].map((host) => host.run(RESET)))
  const withFlags = (block, flags) => block.replace(/--address \S+/, flags)
  const untilJoined = (host) => eventually(() => host.run('rotunda token list'))
  const audit = '--audit-log /var/log/rotunda/audit.log'
  await assert.rejects(first.run('rotunda init --data /var/tmp'), /systemd unit hides/)
  await first.run(withFlags(init, `--address ${first.address} --listen ${first.address}:443 ${audit}`))
  await untilJoined(first)
  await first.run('rotunda put carts alice milk; grep -q host-token /var/log/rotunda/audit.log')

  const invitation = (await first.run(`${invite.trim()} 2>/dev/null`)).trim()
  await assert.rejects(second.run(`${invitation} --audit-log /var/log/audit.log`), /may not write \/var\/log/)
  await assert.rejects(second.run(`${invitation} --address 127.0.0.1`), /cannot reach 127\.0\.0\.1/)
  const flags = `--address ${second.address} --listen 0.0.0.0:7400 --data /srv/db`
  await second.run(withFlags(join, flags).replace('rotunda join INVITATION', invitation))
  await untilJoined(second)
  assert.equal(await second.run('rotunda get carts alice'), 'milk')

  say('systemd: a refused replacement is not retried')
  await third.run(`${await first.run(`${invite.trim()} 2>/dev/null`)} --replace db2; systemctl start rotunda`)
  await eventually(() => third.run('systemctl is-failed rotunda'))
  assert.equal(await third.run('systemctl show --value --property ExecMainStatus rotunda'), '2')
}
