/** The operators' dashboard. It listens to one node and renders the view that the address names. */

import { duration } from '../diagnostics/amounts.js'
import { ActivityPanel } from './activity-panel.js'
import { addressOf, VIEWS, viewOf } from './address.js'
import { ApiError, bequeathToken, token } from './api.js'
import { backgroundPanel } from './background-panel.js'
import { ChangesPanel } from './changes-panel.js'
import { chartsPanel } from './charts-panel.js'
import { ClusterState, type Snapshot, type State } from './cluster-state.js'
import { ClusterStream } from './cluster-stream.js'
import { DataPanel } from './data/data-panel.js'
import { loadScopes } from './data/keys.js'
import { button, type Child, html, ignoreSecondClick, link, mayDiscard, show, timeText } from './dom.js'
import { Failover } from './failover.js'
import { healthPanel, sentence } from './health-panel.js'
import { groupByHost } from './hosts.js'
import { loginPanel } from './login-panel.js'
import { membersPanel } from './members-panel.js'
import { rebalancePanel } from './rebalance-panel.js'
import { RingPanel } from './ring-panel.js'
import { SpacePanel } from './space-panel.js'
import { verdictOf } from './verdict.js'

/** From this age on, the reports of other members are not passed off as current. */
const OLD_REPORT_SECONDS = 10

const redraw = () => draw(known.state)
const known = new ClusterState(draw)
const stream = new ClusterStream(known)
const failover = new Failover(redraw)
const ringPanel = new RingPanel(point)
const changesPanel = new ChangesPanel(redraw)
/** The ids of the hovered and the selected member. */
let [pointed, pressed]: [string | undefined, string | undefined] = [undefined, undefined]
/** Created once the node has answered, so users without a token see nothing. */
let dataPanel: DataPanel | undefined
/** That of a token which has ended, for the sake of its unsaved text. */
let lockedPanel: DataPanel | undefined
let activityPanel: ActivityPanel | undefined
let spacePanel: SpacePanel | undefined
/** The next document has another origin. Not every browser tells. */
let isBoundElsewhere = false

function point(id: string | undefined): void {
  pointed = id
  redraw()
}

function press(id: string): void {
  pressed = pressed === id ? undefined : id
  redraw()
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
  // A hidden tab hears nothing, so it could only repeat an old verdict.
  if (document.hidden) return `${self} · Rotunda`
  if (state.isLost) return `${self}: gone · Rotunda`
  const { mood } = verdictOf(state.cluster, state.ring, state.findings, state.look)
  const { length } = state.findings.filter(({ urgency }) => urgency === mood)
  return `${self}: ${mood === 'well' ? mood : `${length} to do ${mood}`} · Rotunda`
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
    isSeen && html('nav', { 'aria-label': 'Views' }, Object.entries(VIEWS).map(tab)),
    isSeen && html('span', { class: 'asked' }, `as ${selfOf(state)} sees it${ageText(state)}`),
    isSeen &&
      html(
        'span',
        { class: 'time' },
        html('span', { class: state.isLost ? 'pulse is-lost' : 'pulse', 'aria-hidden': 'true' }),
        timeText(state.answeredMs),
      ),
    token.value !== undefined && button('Sign out', signOut),
  )
}

function tab([view, words]: [string, string]): Node {
  const href = view === 'data' ? addressOf(dataPanel?.place ?? {}) : `#/${view}`
  return html('a', { href, 'aria-current': view === viewOf(location.hash) && 'page' }, words)
}

function hasUnsavedText(): boolean {
  return (dataPanel ?? lockedPanel)?.hasUnsavedText === true
}

function signOut(): void {
  if (!mayDiscard(hasUnsavedText())) return
  removeEventListener('beforeunload', askBeforeLeaving)
  token.value = undefined
  location.reload()
}

function askBeforeLeaving(event: Event): void {
  if (hasUnsavedText()) event.preventDefault()
}

function content(state: State): Child[] {
  switch (state.is) {
    case 'asking':
      return [html('p', { class: 'asking', role: 'status' }, 'Asking the node …')]
    case 'locked':
      dataPanel?.follow([])
      lockedPanel = dataPanel ?? lockedPanel
      dataPanel = undefined
      spacePanel = undefined
      activityPanel = undefined
      return [loginPanel(state.refused, hasUnsavedText(), () => stream.open())]
    case 'silent':
      return [
        sentence({
          mood: 'now',
          sentence: 'This node does not answer.',
          meaning: [`Since ${timeText(state.sinceMs)}: ${state.reason}`],
        }),
      ]
    case 'seen':
      return currentView(state)
    default:
      return state satisfies never
  }
}

function currentView(seen: Snapshot): Child[] {
  // A node that has not joined yet can only say which nodes it waits for.
  if (seen.cluster.members.length === 0) return healthPanel(seen)
  if (dataPanel === undefined) {
    const isInTrouble = seen.findings.some(({ urgency }) => urgency === 'now')
    dataPanel = new DataPanel(redraw, isInTrouble, lockedPanel)
    lockedPanel = undefined
    void loadScopes().then(redraw)
  }
  dataPanel.consider(seen.isLost ? undefined : seen.cluster)
  const view = viewOf(location.hash)
  spacePanel ??= new SpacePanel(redraw)
  if (view === 'cluster') return clusterView(seen, dataPanel, spacePanel)
  return [
    seen.isLost ? lost(seen) : trouble(seen),
    ...(view === 'data' ? [dataPanel.panel(spacePanel.usageAfter(dataPanel.listing))] : activityView(seen)),
  ]
}

/** No view hides that the cluster needs attention. */
function trouble({ cluster, ring, findings, look }: Snapshot): Child {
  const { mood, sentence: text } = verdictOf(cluster, ring, findings, look)
  return (
    mood !== 'well' && html('p', { class: `notice is-${mood}` }, `${text} `, link('What to do', '#/cluster'))
  )
}

function clusterView(seen: Snapshot, data: DataPanel, space: SpacePanel): Child[] {
  const hosts = groupByHost(seen.cluster, seen.ring)
  ringPanel.show(hosts.cluster, hosts.ring, pointed ?? pressed, data.partition)
  return [
    html('div', { id: 'verdict' }, seen.isLost ? lost(seen) : healthPanel(seen)),
    data.conflicts.notice(),
    data.buckets.shortcuts(),
    rebalancePanel(hosts.cluster, seen),
    html(
      'section',
      { id: 'ring', class: 'card', 'aria-label': 'Members' },
      ringPanel.element,
      html('div', { class: 'table' }, membersPanel(hosts, seen.look, { pointed, pressed, point, press })),
    ),
    html('section', { id: 'usage', class: 'card' }, space.panel()),
    html('section', { id: 'changes', class: 'card' }, changesPanel.panel(hosts.cluster)),
  ]
}

function activityView(seen: Snapshot): Child[] {
  activityPanel ??= new ActivityPanel(redraw)
  return [
    html(
      'section',
      { id: 'traffic', class: 'card' },
      html('h2', {}, `Requests at ${selfOf(seen)}`),
      html('div', { class: 'charts' }, chartsPanel(seen.traffic, seen.atMs + Date.now() - seen.answeredMs)),
    ),
    html('section', { id: 'activity', class: 'card' }, activityPanel.panel()),
    html(
      'section',
      { id: 'upkeep', class: 'card' },
      html('h2', {}, 'Background work'),
      backgroundPanel(seen),
    ),
  ]
}

function lost(seen: Snapshot): Child {
  const text = `${selfOf(seen)} has not answered since ${timeText(seen.answeredMs)}.`
  return sentence({ mood: 'now', sentence: text, meaning: failover.panel() })
}

addEventListener('hashchange', () => (dataPanel ? dataPanel.navigate() : redraw()))
addEventListener('beforeunload', askBeforeLeaving)
addEventListener('pageswap', ({ activation }) => {
  isBoundElsewhere = activation === null
})
addEventListener('pagehide', ({ persisted }) => {
  const isSignedIn = token.value !== undefined
  bequeathToken(!persisted && !isBoundElsewhere)
  isBoundElsewhere = false
  // The browser keeps this document for Back.
  if (persisted && isSignedIn) known.fail(new ApiError(401, 'UNAUTHENTICATED', ''))
})
addEventListener('click', ignoreSecondClick, { capture: true })
// Buckets cannot be watched. A user who returns from another window may have made one there.
addEventListener('focus', () => dataPanel?.buckets.load())
document.addEventListener('visibilitychange', () => {
  dataPanel?.resume()
  if (document.hidden) document.title = titleOf(known.state)
})
redraw()
stream.open()
