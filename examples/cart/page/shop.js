/** The page: sign-in, the line between the nodes, and the cart on two devices. `?device=phone` shows one of them alone. */
import { Shopper } from './shopper.js'

const NAMES = ['Laptop', 'Phone']
const LOOK_MS = 400

const line = document.querySelector('#line')
const button = line.querySelector('button')
const news = document.querySelector('#news')

async function lineIs(request) {
  const response = await fetch(request ?? '/line', request && { method: 'POST' })
  return response.json()
}

function tell(text) {
  // A screen reader would repeat text that is set again.
  if (news.textContent !== text) news.textContent = text
}

function show({ isCut }, shoppers) {
  line.classList.toggle('cut', isCut)
  button.textContent = isCut ? 'Join the line' : 'Cut the line'
  const [first, ...others] = shoppers.map(({ items }) => String(Object.entries(items).sort()))
  if (isCut) tell('Neither node hears of the other. Put things in and take things out on both sides.')
  else if (others.every((other) => other === first))
    tell('The nodes hear of each other, and the cart is one.')
  else tell('The nodes are telling each other what they missed …')
}

const query = new URLSearchParams(location.search)
const only = query.get('device')
const { user } = await (await fetch('/user')).json()
document.querySelector(user === null ? '#sign-in' : '#shop').hidden = false
document.querySelector('#refused').hidden = !query.has('refused')
document.querySelector('#user').textContent = user
const { nodes } = await lineIs()
const shoppers = NAMES.flatMap((name, place) =>
  user !== null && (only === null || only === name.toLowerCase())
    ? new Shopper(name, nodes[place], user)
    : [],
)
button.onclick = async () => show(await lineIs(`/line?cut=${!line.classList.contains('cut')}`), shoppers)

while (user !== null) {
  try {
    const [state] = await Promise.all([lineIs(), ...shoppers.map((shopper) => shopper.look())])
    show(state, shoppers)
  } catch {
    tell('The example has stopped. Start it again, and reload this page.')
  }
  await new Promise((resolve) => setTimeout(resolve, LOOK_MS))
}
