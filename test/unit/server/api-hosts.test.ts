import test from 'ava'
import { limits } from '../../../src/common/limits.js'
import { Hosts } from '../../../src/server/access.js'

test('localhost and addresses, in every spelling and with any port: no DNS is asked for them', (t) => {
  const hosts = new Hosts([])
  const allowed = [
    'localhost',
    'LocalHost',
    'localhost:7400',
    'localhost:1',
    'localhost:65535',
    'localhost:',
    'localhost.',
    'localhost.:80',
    '127.0.0.1',
    '127.0.0.1:80',
    '127.255.255.254:9',
    '0.0.0.0',
    '10.0.0.1',
    '203.0.113.9:7400',
    '[::1]',
    '[::1]:7400',
    '[0:0:0:0:0:0:0:1]',
    '[::2]',
    '[2001:DB8::7]:80',
    '[::ffff:127.0.0.1]:5',
  ]
  for (const host of allowed) t.true(hosts.allows(host), host)
})

test('nothing that only looks like them', (t) => {
  const hosts = new Hosts(['127.0.0.1', '0.0.0.0', ''])
  const refused = [
    '',
    ':80',
    '127.evil.com',
    '127.0.0.1.evil.com',
    '10.0.0.1.evil.com',
    'localhost.evil.com',
    'evil.com',
    'evil.com.',
    'localhost..',
    '.localhost',
    'evil-localhost',
    'localhost:99999',
    'localhost:65536',
    'localhost:-1',
    'localhost:80:80',
    'localhost:8o',
    'localhost:80@evil.com',
    'evil.com@localhost',
    'localhost/',
    'localhost, evil.com',
    'local host',
    '127.1',
    '127.0.0.1.',
    '0127.0.0.1',
    '2130706433',
    '0x7f.0.0.1',
    '127.0.0.256',
    '::1',
    '[::1',
    '::1]',
    '[localhost]',
    '[127.0.0.1]',
    '[::1%25lo]',
    '[::1]evil',
    'ｌocalhost',
    'localhost\0',
  ]
  for (const host of refused) t.false(hosts.allows(host), host)
})

test('given names are answered, as names and not as suffixes', (t) => {
  const hosts = new Hosts(['db1.example.com', 'DB2.example.com.', 'rotunda', 'with_underscore'])
  for (const host of [
    'db1.example.com',
    'DB1.Example.com.:80',
    'db2.example.com',
    'rotunda:7400',
    'with_underscore',
  ])
    t.true(hosts.allows(host), host)
  for (const host of ['example.com', 'x.db1.example.com', 'db1.example.com.evil', 'rotunda.evil', 'rotund'])
    t.false(hosts.allows(host), host)
})

test('the longest name is taken, one character more is not', (t) => {
  const name = `${'n'.repeat(63)}.`.repeat(4).slice(0, 253)
  const hosts = new Hosts([name])
  t.true(hosts.allows(`${name}.:65535`))
  t.false(hosts.allows(`n${name}.:65535`))
  t.false(new Hosts([`n${name}`]).allows(`n${name}`))
})

test('what is remembered of spellings is bounded, and stays right', (t) => {
  const hosts = new Hosts([])
  for (let port = 0; port < limits.hostCacheEntries * 3; port++) {
    t.true(hosts.allows(`localhost:${port}`))
    t.false(hosts.allows(`evil${port}.com`))
  }
})
