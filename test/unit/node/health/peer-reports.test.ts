import test from 'ava'
import { PeerReports } from '../../../../src/node/1-base/peer-reports.js'

test('PeerReports tells a peer of each change, and again after its first report or a new connection', (t) => {
  const sent: string[] = []
  const reports = new PeerReports<string>((_, report) => sent.push(report))
  const tell = (report: string) => {
    reports.tell('b', report)
    return sent.splice(0)
  }
  t.deepEqual([tell('well'), tell('well'), tell('sick')], [['well'], [], ['sick']])
  reports.hear('b', 'well')
  t.deepEqual(tell('sick'), ['sick'])
  reports.hear('b', 'sick')
  t.deepEqual(tell('sick'), [])
  reports.forget('b')
  t.is(reports.heard.size, 0)
  t.deepEqual(tell('sick'), ['sick'])
})
