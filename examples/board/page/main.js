/** The page: the list, what is next, who is here, and the nodes with their buttons. */
import { open } from 'rotunda/client'
import { shoppingList } from './list.js'
import { nextUp } from './next-up.js'
import { presence } from './presence.js'

const NAMES =
  'Badger Crane Finch Fox Hare Heron Ibex Lynx Marten Newt Otter Owl Puffin Seal Stoat Wren'.split(' ')
const NEWS = [
  'All nodes are down. The list is on their disks: start them again.',
  'One node is no majority. Start another to go on.',
  'Two nodes are enough. Keep editing.',
  'Kill any node. The list goes on.',
]

const random = (bound) => Math.floor(Math.random() * bound)
const me = { id: crypto.randomUUID(), name: NAMES[random(NAMES.length)], hue: random(360) }
const readNodes = async () => (await fetch('/nodes')).json()

/** Setting the same text again would make a screen reader repeat it. */
function setText(element, text) {
  if (element.textContent !== text) element.textContent = text
}

function showPeople(people) {
  const chips = people
    .sort((one, other) => one.id.localeCompare(other.id))
    .map(({ id, name, hue }) => {
      const chip = document.createElement('li')
      chip.textContent = id === me.id ? `${name} (you)` : name
      chip.style.setProperty('--hue', Number(hue))
      return chip
    })
  document.querySelector('#people').replaceChildren(...chips)
}

function showNodes(nodes) {
  for (const { name, state } of nodes) {
    const card = document.getElementById(name)
    const button = card.querySelector('button')
    const action = state === 'down' ? 'start' : 'kill'
    card.className = state
    setText(card.querySelector('span'), state)
    setText(button, `${action} ${name}`)
    button.onclick = () => fetch(`/nodes/${name}/${action}`, { method: 'POST' })
  }
  setText(document.querySelector('#news'), NEWS[nodes.filter(({ state }) => state === 'up').length])
}

const db = open((await readNodes()).map(({ url }) => url))
const showProblem = ({ message }) =>
  setText(document.querySelector('#problem'), `${message}. Reload the page.`)
for (const opening of [shoppingList(db), nextUp(db), presence(db, me, showPeople)])
  opening.then(
    (mirror) => mirror.subscribeToStatus(() => mirror.error && showProblem(mirror.error)),
    showProblem,
  )

// The buttons are no part of the database: their state comes from the server that owns the processes.
for (;;) {
  await readNodes().then(showNodes, () =>
    setText(document.querySelector('#news'), 'The example has stopped.'),
  )
  await new Promise((resolve) => setTimeout(resolve, 300))
}
