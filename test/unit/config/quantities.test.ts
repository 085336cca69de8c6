import test from 'ava'
import { UsageError } from '../../../src/config/errors.js'
import { durationMs, durationWords, sizeBytes, timeMs } from '../../../src/config/quantities.js'
import { SETTINGS, setting, settingKeys } from '../../../src/config/settings.js'

const DAY_MS = 86_400_000

test('sizes count in powers of 1024 with an i, and of 1000 without', (t) => {
  const sizes = {
    '512Mi': 2 ** 29,
    '1G': 1e9,
    '1.5GiB': 1.5 * 2 ** 30,
    '1TiB': 2 ** 40,
    '2 kb': 2_000,
    '1mib': 2 ** 20,
  }
  for (const [text, bytes] of Object.entries(sizes)) t.is(sizeBytes(text), bytes, text)
  for (const text of ['', 'G', '1.5', '1e3', '1,5G', '1GG', '-1K']) t.is(sizeBytes(text), undefined, text)
})

test('durations take weeks, months and years, and m is minutes', (t) => {
  const durations = {
    '500ms': 500,
    '6m': 360_000,
    '1.5 h': 5_400_000,
    '1h30m': 5_400_000,
    '1 hour 30 min': 5_400_000,
    '4w': 28 * DAY_MS,
    '6mo': 180 * DAY_MS,
    '2 years': 730 * DAY_MS,
  }
  for (const [text, ms] of Object.entries(durations)) {
    t.is(durationMs(text), ms, text)
    t.is(durationMs(durationWords(ms)), ms, text)
  }
  t.deepEqual([360_000, 36 * 3_600_000, 365 * DAY_MS].map(durationWords), ['6 minutes', '36 hours', '1 year'])
  for (const text of ['', '7', '6M', '1m15d', '1h30', '1h1h', 'h', '-1s', '1s ', '1 fortnight'])
    t.is(durationMs(text), undefined, text)
})

test('a number alone keeps the unit that its flag always had', (t) => {
  const { timeout, lockTimeout, drain, keepAlive, seconds, ttl, lease, keep } = SETTINGS
  for (const { parse } of [timeout, lockTimeout])
    t.deepEqual(['30', '30s', '1.5s'].map(parse), [30, 30_000, 1_500])
  for (const { parse } of [drain, keepAlive, seconds, ttl]) t.deepEqual(['30', '2m'].map(parse), [30, 120])
  t.is(lease.parse('1.5'), 1_500)
  t.is(keep.parse('4w'), 28 * 86_400)
  t.is(ttl.parse('10y'), 3_650 * 86_400)
  for (const [{ parse }, text] of [
    [keep, '7'],
    [timeout, '1.5'],
    [timeout, '2m'],
    [drain, '1500ms'],
  ] as const)
    t.throws(() => parse(text), { instanceOf: UsageError }, text)
})

test('every flag for a size, duration or time takes the same forms', (t) => {
  const examples: Record<string, string> = {
    SIZE: '1.5Mi',
    DURATION: '30s',
    SECONDS: '30s',
    TIME: '@1896091200',
  }
  for (const { shape = '', parse, flag } of settingKeys.map(setting))
    if (shape in examples) t.notThrows(() => parse(examples[shape]!), flag)
})

test('times are read as date and systemd print them', (t) => {
  for (const text of [
    '2030-01-03T12:00Z',
    'Thu Jan  3 12:00:00 UTC 2030',
    'Thu Jan  3 01:00:00 PM CET 2030',
    'Thu Jan  3 12:00:00 AM -12 2030',
    'Thu 03 Jan 2030 07:00:00 AM EST',
    'Thu  3 Jan 12:00:00 GMT 2030',
    'Thu, 03 Jan 2030 17:30:00 +0530',
    'Thu 2030-01-03 21:00:00 JST',
    '1893672000',
    '@1893672000',
  ])
    t.is(timeMs(text), Date.UTC(2030, 0, 3, 12), text)
  for (const text of [
    '2030-01-03T12:00',
    'Thu Jan  3 12:00:00 2030',
    'Jan 3 12:00:00 UTC',
    'Feb 30 12:00:00 UTC 2030',
    'Foo 3 12:00:00 UTC 2030',
    'Jan 3 13:00:00 PM UTC 2030',
    'Jan 3 12:00:00 XYZ 2030',
    '20300103',
    '1893672000000',
  ])
    t.is(timeMs(text), undefined, text)
})

test('a name of several zones means the zone of this machine', (t) => {
  const hoursIn = (zone: string) => {
    process.env.TZ = zone
    const ms = timeMs('Thu Jan  3 12:00:00 CST 2030')
    return ms && new Date(ms).getUTCHours()
  }
  t.deepEqual(['America/Chicago', 'Asia/Shanghai', 'UTC'].map(hoursIn), [18, 4, undefined])
})
