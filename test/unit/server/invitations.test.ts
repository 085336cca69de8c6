/** The invitations of one member: whom they admit, and what is on the disk by then. */
import { setImmediate as turn } from 'node:timers/promises'
import test from 'ava'
import { limits } from '../../../src/common/limits.js'
import { hashOf } from '../../../src/server/access.js'
import { type InvitationRecord, Invitations, invitationId } from '../../../src/server/invitations.js'

class Member {
  stored: readonly InvitationRecord[] = []
  readonly writes: (() => void)[] = []
  nowMs = 0
  invitations = this.start('secret')

  start(...keys: string[]): Invitations {
    const save = async (records: readonly InvitationRecord[]) => {
      await new Promise<void>((done) => this.writes.push(done))
      this.stored = records
    }
    const ports = { stored: this.stored, save, authority: () => ({ ca: '', caKey: '' }), settings: {} }
    this.invitations = new Invitations(
      ports,
      keys.map((key) => Buffer.from(key)),
      () => this.nowMs,
    )
    return this.invitations
  }

  async restart(...keys: string[]): Promise<void> {
    const saved = this.invitations.save()
    await turn()
    this.writes.shift()!()
    await saved
    this.start(...keys)
  }

  invite(code: string, hosts = 1): InvitationRecord {
    return this.invitations.add(hashOf(code), hosts, 1_000)
  }

  redeem(code: string, host: string, check = () => {}): string {
    try {
      this.invitations.redeem(code, `key of ${host}`, host, check)
      return 'admitted'
    } catch (error) {
      return (error as Error).message
    }
  }
}

test('an invitation admits its number of hosts, and each of them again, also after a restart', async (t) => {
  const member = new Member()
  member.invite('code', 2)
  for (const host of ['a', 'a', 'b']) t.is(member.redeem('code', host), 'admitted')
  await member.restart('secret')
  member.invite('code', 9)
  t.regex(member.redeem('code', 'c'), /used by another host/)
  t.is(member.redeem('code', 'a'), 'admitted')
  t.notRegex(JSON.stringify(member.stored), new RegExp(`code|key of|${hashOf('code')}`))
})

test('an invitation that is unknown, revoked or expired admits no host, not even its own', (t) => {
  const member = new Member()
  const [revoked] = [member.invite('revoked'), member.invite('expired')]
  for (const code of ['revoked', 'expired']) t.is(member.redeem(code, 'a'), 'admitted')
  t.truthy(member.invitations.revoke(invitationId(revoked)))
  t.regex(member.redeem('revoked', 'a'), /was revoked/)
  member.nowMs = 1_000
  for (const code of ['expired', 'unknown']) t.regex(member.redeem(code, 'a'), /unknown.*expired/)
  t.deepEqual(member.invitations.valid, [])
})

test('a host that is refused does not use an invitation up', (t) => {
  const member = new Member()
  member.invite('code')
  t.is(
    member.redeem('code', 'a', () => {
      throw new Error('its name is taken')
    }),
    'its name is taken',
  )
  t.is(member.redeem('code', 'b'), 'admitted')
})

test('an old secret never fetches the new one', async (t) => {
  const member = new Member()
  member.invite('code')
  await member.restart('secret', 'new')
  t.regex(member.redeem('code', 'thief'), /several keys/)
  t.throws(() => member.invite('another'), { message: /several keys/ })
  await member.restart('new')
  t.regex(member.redeem('code', 'thief'), /unknown/)
})

test('changes during a slow write share the next one, and wait for it', async (t) => {
  const member = new Member()
  member.invite('code', 3)
  void member.invitations.save()
  await turn()
  let saved = 0
  for (const host of ['a', 'b']) {
    member.redeem('code', host)
    void member.invitations.save().then(() => saved++)
  }
  for (const expected of [0, 2]) {
    t.is(member.writes.length, 1)
    member.writes.shift()!()
    await turn()
    t.is(saved, expected)
  }
  t.is(member.stored[0]!.uses.length, 2)
})

test('a member holds a bounded number of invitations, and expired ones make room', (t) => {
  const member = new Member()
  for (let at = 0; at < limits.invitations; at++) member.invite(`${at}`)
  t.throws(() => member.invite('more'), { message: /at most 256/ })
  member.nowMs = 1_000
  t.notThrows(() => member.invite('more'))
})

test('two hosts cannot use an invitation under one name', (t) => {
  const member = new Member()
  member.invite('code', 2)
  t.is(member.redeem('code', 'n2'), 'admitted')
  t.throws(() => member.invitations.redeem('code', 'key of a clone', 'n2', () => {}), {
    message: /needs a new one, or another --name/,
  })
  t.is(member.redeem('code', 'n3'), 'admitted')
})

test('an invitation that a new secret has ended is not listed', async (t) => {
  const member = new Member()
  member.invite('code')
  await member.restart('secret')
  t.is(member.invitations.valid.length, 1)
  await member.restart('new secret')
  t.deepEqual(member.invitations.valid, [])
})
