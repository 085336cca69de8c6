/** Bugs of live windows. */
import { type Canary, CROWD, plus } from './canary.js'

const WINDOW = 'src/node/6-features/watch/live-window.js'
const SOURCE = 'src/node/6-features/watch/window-source.js'

const VIEWERS = plus(CROWD, ['indexes', 'windows'], { clients: 1, writes: 6, windows: 12 })

export const WINDOW_CANARIES: readonly Canary[] = [
  {
    name: 'window-keeps-its-edge',
    description: 'A key is pushed out of a full window, and the next page begins behind it.',
    breaks: ['windows'],
    focus: VIEWERS,
    patches: [{ file: WINDOW, find: 'this.#edge = this.#order.last.position;', replace: '' }],
  },
  {
    name: 'window-page-wins',
    description: 'A window misses the changes that come while its page is read.',
    breaks: ['windows'],
    focus: plus(VIEWERS, ['slow-disk'], { linkMs: 40 }),
    patches: [{ file: SOURCE, find: 'reading.overtaken?.set(name, change);', replace: '' }],
  },
  {
    name: 'window-misses-expiry',
    description: 'A key stays in its window when it expires, since nothing is written then.',
    breaks: ['windows'],
    focus: plus(VIEWERS, ['expiry']),
    patches: [
      {
        file: 'src/node/6-features/watch/topic.js',
        find: 'this.#keys.tellExpiry(told, nowMs, clock.wallMs(), this.#effects);',
        replace: ';',
      },
    ],
  },
  {
    name: 'window-takes-the-lowest-term',
    description: 'A reverse window puts a key with an array or with siblings at its lowest term.',
    breaks: ['windows'],
    focus: VIEWERS,
    patches: [{ file: WINDOW, find: 'this.#reverse ? places.length - 1 - at : at', replace: 'at' }],
  },
  {
    name: 'window-keeps-old-siblings',
    description:
      'A change that leaves a key at its position is not passed on, such as a sibling with a higher term.',
    breaks: ['windows'],
    focus: VIEWERS,
    patches: [
      {
        file: WINDOW,
        find: 'const replaced = this.#waiting.get(name);',
        replace: 'else return; const replaced = this.#waiting.get(name);',
      },
    ],
  },
  {
    name: 'window-ignores-ties',
    description: 'A key with the term of the edge counts as beyond it, although its name comes first.',
    breaks: ['windows'],
    focus: VIEWERS,
    patches: [
      {
        file: WINDOW,
        find: '(this.#isWhole || this.#isBeforeEdge(placed.position))',
        replace: `(this.#isWhole || (this.#isBeforeEdge(placed.position) &&
          !(placed.term && placed.position !== this.#edge && this.#edge.startsWith(placed.term))))`,
      },
    ],
  },
  {
    name: 'window-outlives-its-index',
    description: 'A window goes on after its index was dropped.',
    breaks: ['windows'],
    focus: VIEWERS,
    patches: [
      {
        file: 'src/node/6-features/watch/windows.js',
        find: 'window.end(noIndex(bucket, query));',
        replace: ';',
      },
    ],
  },
  {
    name: 'window-outlives-its-token',
    description: 'A token is checked only when its window opens.',
    breaks: ['windows'],
    focus: VIEWERS,
    patches: [{ file: 'src/server/served-watch.js', find: 'this.#checkAccess();', replace: '' }],
  },
]
