/** The operators' dashboard. It listens to one node and renders the panels. */

import { duration } from '../diagnostics/amounts.js'
import { ActivityPanel } from './activity-panel.js'
import { token } from './api.js'
import { backgroundPanel } from './background-panel.js'
import { BucketsPanel } from './buckets-panel.js'
import { ChangesPanel } from './changes-panel.js'
import { chartsPanel } from './charts-panel.js'
import { ClusterState, type Snapshot, type State } from './cluster-state.js'
import { ClusterStream } from './cluster-stream.js'
import { button, type Child, html, show, timeText } from './dom.js'
import { Failover } from './failover.js'
import { healthPanel, sentence } from './health-panel.js'
import { groupByHost } from './hosts.js'
import { KeysPanel } from './keys-panel.js'
import { loginPanel } from './login-panel.js'
import { membersPanel } from './members-panel.js'
import { rebalancePanel } from './rebalance-panel.js'
import { RingPanel } from './ring-panel.js'
import { SpacePanel } from './space-panel.js'

/** From this age on, the reports of other members are not passed off as current. */
const OLD_REPORT_SECONDS = 10

const known = new ClusterState(draw)
const stream = new ClusterStream(known)
const failover = new Failover(() => draw(known.state))
const ringPanel = new RingPanel(point)
const changesPanel = new ChangesPanel(() => draw(known.state))
/** The ids of the hovered and the selected member. */
let [pointed, pressed]: [string | undefined, string | undefined] = [undefined, undefined]
/** Created once the node has answered, so users without a token see nothing. */
let keysPanel: KeysPanel | undefined
let bucketsPanel: BucketsPanel | undefined
let activityPanel: ActivityPanel | undefined
let spacePanel: SpacePanel | undefined

function point(id: string | undefined): void {
  pointed = id
  draw(known.state)
}

function press(id: string): void {
  pressed = pressed === id ? undefined : id
  draw(known.state)
}

function draw(state: State): void {
  if (state.is === 'seen') failover.consider(state)
  document.title = titleOf(state)
  show(
    document.body,
    bar(state),
    html('main', { class: state.is === 'seen' && state.isLost ? 'is-lost' : undefined }, content(state)),
  )
}

function titleOf(state: State): string {
  if (state.is !== 'seen') return 'Rotunda'
  const self = selfOf(state)
  const urgent = state.findings.filter(({ urgency }) => urgency === 'now').length
  const mood = state.isLost ? 'gone' : urgent > 0 ? `${urgent} to do now` : 'well'
  return `${self}: ${mood} · Rotunda`
}

function selfOf({ cluster }: Snapshot): string {
  return cluster.members.find(({ id }) => id === cluster.self)?.name ?? 'this node'
}

function ageText({ oldestReportSeconds: seconds }: Snapshot): string {
  return seconds < OLD_REPORT_SECONDS ? '' : `; figures of other members are up to ${duration(seconds)} old`
}

function bar(state: State): Node {
  const isSeen = state.is === 'seen'
  return html(
    'header',
    {},
    html('span', { class: 'brand' }, 'Rotunda'),
    isSeen && html('span', { class: 'asked' }, `as ${selfOf(state)} sees it${ageText(state)}`),
    html('span', { class: 'space' }),
    isSeen &&
      html(
        'span',
        { class: 'time' },
        html('span', { class: state.isLost ? 'pulse is-lost' : 'pulse', 'aria-hidden': 'true' }),
        timeText(state.answeredMs),
      ),
    isSeen && token.value !== undefined && button('Forget the token', forget),
  )
}

function forget(): void {
  token.value = undefined
  location.reload()
}

function content(state: State): Child[] {
  switch (state.is) {
    case 'asking':
      return [html('p', { class: 'asking', role: 'status' }, 'Asking the node …')]
    case 'locked':
      keysPanel?.close()
      keysPanel = undefined
      bucketsPanel = undefined
      spacePanel = undefined
      activityPanel = undefined
      return [loginPanel(state.refused, () => stream.open())]
    case 'silent':
      return [
        sentence({
          mood: 'now',
          sentence: 'This node does not answer.',
          meaning: [`Since ${timeText(state.sinceMs)}: ${state.reason}`],
        }),
      ]
    case 'seen':
      return overview(state)
    default:
      return state satisfies never
  }
}

function overview(seen: Snapshot): Child[] {
  // A node that has not joined yet can only say which nodes it waits for.
  if (seen.cluster.members.length === 0) return healthPanel(seen)
  keysPanel ??= new KeysPanel((found) => {
    if (found !== undefined) bucketsPanel?.lookedUp(found)
    draw(known.state)
  })
  bucketsPanel ??= new BucketsPanel(
    () => draw(known.state),
    (bucket, key) => keysPanel?.open(bucket, key),
    seen.findings.some(({ urgency }) => urgency === 'now'),
    seen.cluster.features?.includes('atomic') === true,
  )
  activityPanel ??= new ActivityPanel(() => draw(known.state))
  spacePanel ??= new SpacePanel(() => draw(known.state))
  keysPanel.consider(seen.isLost ? undefined : seen.cluster)
  const hosts = groupByHost(seen.cluster, seen.ring)
  ringPanel.show(hosts.cluster, hosts.ring, pointed ?? pressed, keysPanel.partition)
  return [
    html('div', { id: 'verdict' }, seen.isLost ? lost(seen) : healthPanel(seen), bucketsPanel.notice()),
    rebalancePanel(hosts.cluster, seen),
    html(
      'section',
      { id: 'ring', class: 'card', 'aria-label': 'Members' },
      ringPanel.element,
      html('div', { class: 'table' }, membersPanel(hosts, seen.look, { pointed, pressed, point, press })),
    ),
    html(
      'section',
      { id: 'traffic', class: 'card' },
      html('h2', {}, `Requests at ${selfOf(seen)}`),
      html('div', { class: 'charts' }, chartsPanel(seen.traffic)),
    ),
    html('section', { id: 'activity', class: 'card' }, activityPanel.panel()),
    html(
      'section',
      { id: 'upkeep', class: 'card' },
      html('h2', {}, 'Background work'),
      backgroundPanel(seen),
    ),
    html('section', { id: 'usage', class: 'card' }, spacePanel.panel()),
    html('section', { id: 'buckets', class: 'card' }, bucketsPanel.panel()),
    html('section', { id: 'keys', class: 'card' }, keysPanel.panel()),
    html('section', { id: 'changes', class: 'card' }, changesPanel.panel(hosts.cluster)),
  ]
}

function lost(seen: Snapshot): Child {
  if (seen.isOlder) {
    const reload = button('Reload', () => location.reload(), 'main')
    return sentence({
      mood: 'soon',
      sentence: 'The node runs an older build than this dashboard.',
      meaning: [`What you see is from ${timeText(seen.answeredMs)}.`, html('span', { class: 'row' }, reload)],
    })
  }
  const text = `${selfOf(seen)} has not answered since ${timeText(seen.answeredMs)}.`
  return sentence({ mood: 'now', sentence: text, meaning: failover.panel() })
}

draw(known.state)
stream.open()
