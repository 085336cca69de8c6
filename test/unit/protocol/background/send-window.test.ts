/** The send window keeps to its limit per peer, preserves order, and sends everything in the end. */
import test from 'ava'
import * as fc from 'fast-check'
import { SendWindow } from '../../../../src/protocol/background/send-window.js'

function harbour(mostBytes: number) {
  const sendWindow = new SendWindow(mostBytes)
  const left: string[] = []
  const send = (to: string, number: number, bytes: number) =>
    sendWindow.send(to, { number, bytes, leave: () => left.push(`${to}${number}`) })
  return { sendWindow, left, send }
}

test('what fits leaves at once, the rest as the window frees up; links know nothing of each other', (t) => {
  const { sendWindow, left, send } = harbour(100)
  send('a', 1, 60)
  send('a', 2, 40)
  send('a', 3, 1)
  send('b', 4, 100)
  t.deepEqual(left, ['a1', 'a2', 'b4'])
  sendWindow.release('a', 2)
  t.deepEqual(left.slice(3), ['a3'])
})

test('what is larger than all that is allowed goes alone', (t) => {
  const { sendWindow, left, send } = harbour(100)
  send('a', 1, 1)
  send('a', 2, 900)
  send('a', 3, 1)
  t.deepEqual(left, ['a1'])
  sendWindow.release('a', 1)
  t.deepEqual(left, ['a1', 'a2'])
  sendWindow.release('a', 2)
  t.deepEqual(left, ['a1', 'a2', 'a3'])
})

test('what is given up before it left makes way, and a lost link forgets all', (t) => {
  const { sendWindow, left, send } = harbour(100)
  send('a', 1, 100)
  send('a', 2, 100)
  send('a', 3, 50)
  sendWindow.release('a', 2)
  sendWindow.release('a', 1)
  t.deepEqual(left, ['a1', 'a3'])
  send('a', 4, 100)
  sendWindow.lost('a')
  send('a', 5, 100)
  sendWindow.release('a', 3)
  t.deepEqual(left, ['a1', 'a3', 'a5'])
})

test('whatever comes and goes: bounded, in order, and all of it leaves in the end', async (t) => {
  const step = fc.record({ bytes: fc.nat(150), arrives: fc.nat(5) })
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 60 }), (steps) => {
      const sendWindow = new SendWindow(100)
      const onWay = new Map<number, number>()
      const order: number[] = []
      const arrive = (): void => {
        const [first] = onWay.keys()
        if (first === undefined) return
        onWay.delete(first)
        sendWindow.release('a', first)
      }
      steps.forEach(({ bytes, arrives }, number) => {
        const leave = (): void => {
          onWay.set(number, bytes)
          order.push(number)
          const sum = [...onWay.values()].reduce((all, each) => all + each, 0)
          if (sum > 100 && sum !== bytes) throw new Error(`${sum} bytes are on their way`)
        }
        sendWindow.send('a', { number, bytes, leave })
        for (let left = arrives; left > 4; left--) arrive()
      })
      while (onWay.size > 0) arrive()
      t.deepEqual(
        order,
        steps.map((_, number) => number),
      )
    }),
  )
})
