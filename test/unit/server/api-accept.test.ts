import test from 'ava'
import { asksForEvents, asksForPage, negotiateListFormat } from '../../../src/server/http/accept.js'
import { Head } from '../../../src/server/http/request.js'

test('a list is JSON unless multipart is what the client prefers', (t) => {
  const json = [
    undefined,
    '',
    '*/*',
    'application/json',
    'text/html',
    'text/plain;q=1, */*;q=0.1',
    'application/json, multipart/mixed',
    'multipart/mixed, application/json',
    'multipart/mixed;q=0.5, application/json',
    'multipart/mixed;q=0',
    'multipart/mixed;q=0, */*',
    'multipart/mixed;q=2',
    'multipart/mixed;q=nonsense, application/json;q=0.1',
    'multipart/mixedx',
    'application/*, multipart/*',
    ';;,,=;q=',
  ]
  for (const accept of json) t.is(negotiateListFormat(accept), 'json', String(accept))
})

test('multipart by name, by quality, by precision', (t) => {
  const multipart = [
    'multipart/mixed',
    'MULTIPART/Mixed',
    'multipart/*',
    'multipart/mixed;q=0.1',
    'multipart/mixed, */*',
    'multipart/mixed, text/html',
    'multipart/mixed, application/json;q=0.9',
    'multipart/mixed; boundary=x ; Q = 0.8 , application/json ; q=0.7',
    'multipart/*, */*',
    '*/*, application/json;q=0',
  ]
  for (const accept of multipart) t.is(negotiateListFormat(accept), 'multipart', accept)
})

test('a very long header is looked at within a bound', (t) => {
  t.is(negotiateListFormat(`${'text/plain,'.repeat(6000)}multipart/mixed`), 'json')
})

const accepting = (accept: string) => new Head(['Accept', accept]).fields

test('events come only by name, and only if the usual answer is not wanted more', (t) => {
  for (const [accept, ofValue, ofListing] of [
    ['text/event-stream', true, true],
    ['Text/Event-Stream; charset="UTF-8"', true, true],
    ['application/json, text/event-stream', true, true],
    ['text/event-stream, */*;q=0.1', true, true],
    ['application/json, text/event-stream;q=0.1', false, false],
    ['text/event-stream;q=0.5, */*', false, false],
    ['image/png, text/event-stream;q=0.5', false, true],
    ['text/event-stream;q=0', false, false],
    ['text/*', false, false],
    ['text/plain;note="a, text/event-stream, b"', false, false],
    ['text/event-stream;note="x;q=0"', true, true],
    ['text/event-stream;v=2;q=0, text/event-stream', true, true],
    ['text/event-stream;v=2, text/event-stream;q=0', false, false],
  ] as const) {
    t.is(asksForEvents('GET', accepting(accept), true), ofValue, accept)
    t.is(asksForEvents('HEAD', accepting(accept), false), ofListing, accept)
    t.false(asksForEvents('PUT', accepting(accept), true))
  }
})

test('the page comes by the name of HTML, not by a wildcard', (t) => {
  t.true(asksForPage('GET', accepting('text/html,application/xhtml+xml,*/*;q=0.8')))
  for (const accept of ['*/*', 'text/html;q=0.5, application/json'])
    t.false(asksForPage('GET', accepting(accept)), accept)
})
