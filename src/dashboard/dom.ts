/**
 * Builds DOM elements without parsing HTML, so names from users and members always stay text. Panels render from
 * scratch, and `show` applies only the differences, which preserves focus and selection.
 */

const HANDLERS = [
  'onclick',
  'onsubmit',
  'oninput',
  'onchange',
  'onkeydown',
  'onpointerenter',
  'onpointerleave',
] as const

type Attribute = string | number | boolean | undefined | ((event: never) => void)
/** Attributes and event handlers by name. Undefined and false are omitted. */
export type Attributes = Readonly<Record<string, Attribute>>
export type Child = Node | string | number | undefined | false
export type Children = readonly (Child | readonly Child[])[]

const SVG = 'http://www.w3.org/2000/svg'

function filled<Made extends Element>(element: Made, attributes: object, children: Children): Made {
  for (const [name, value] of Object.entries(attributes) as [string, Attribute][]) {
    if (value === undefined || value === false) continue
    if (HANDLERS.some((handler) => handler === name)) Object.assign(element, { [name]: value })
    else element.setAttribute(name, value === true ? '' : String(value))
  }
  element.append(...nodesOf(children))
  return element
}

function nodesOf(children: Children): (Node | string)[] {
  return (children.flat() as Child[]).flatMap((child) =>
    child === undefined || child === false || child === ''
      ? []
      : [typeof child === 'number' ? `${child}` : child],
  )
}

export function html<Tag extends keyof HTMLElementTagNameMap>(
  tag: Tag,
  attributes: Attributes = {},
  ...children: Children
): HTMLElementTagNameMap[Tag] {
  return filled(document.createElement(tag), attributes, children)
}

export function svg<Tag extends keyof SVGElementTagNameMap>(
  tag: Tag,
  attributes: Attributes = {},
  ...children: Children
): SVGElementTagNameMap[Tag] {
  return filled(document.createElementNS(SVG, tag) as SVGElementTagNameMap[Tag], attributes, children)
}

export function button(text: string, onclick: () => void, style = 'quiet'): Node {
  return html('button', { type: 'button', class: style, onclick }, text)
}

export function link(text: string, href: string, style?: string): Node {
  return html('a', { href, class: style }, text)
}

/** Why something was not done. It belongs beside its control, and scrolls into sight when it appears. */
export function refusal(text: string | undefined, id = 'refusal'): Child {
  if (!text) return undefined
  const element = html('p', { id, class: 'refused', role: 'alert' }, text)
  queueMicrotask(() => element.isConnected && element.scrollIntoView({ block: 'nearest' }))
  return element
}

/** A handler for `onsubmit`. */
export function submitted(send: () => void): (event: SubmitEvent) => void {
  return (event) => {
    event.preventDefault()
    send()
  }
}

/** Asks before typed text is dropped. */
export function mayDiscard(hasUnsavedText: boolean | undefined): boolean {
  return !hasUnsavedText || confirm('Discard what you have typed?')
}

/** The first click may put another control under the pointer, such as a confirmation. Pages and toggles are harmless. */
export function ignoreSecondClick(event: MouseEvent): void {
  const control = (event.target as Element).closest('a, button, tr')
  if (event.detail < 2 || control === null || control.matches('#pager *, [aria-pressed]')) return
  event.preventDefault()
  event.stopPropagation()
}

/** False if there is no such element. */
export function focus(selector: string): boolean {
  const element = document.querySelector<HTMLElement>(selector)
  element?.focus()
  return element !== null
}

/** The header cell of a column. */
export function columnHead(text: string, style?: string): Node {
  return html('th', { scope: 'col', class: style }, text)
}

/** The time of day where the user is. */
export function timeText(ms: number): string {
  return new Date(ms).toLocaleTimeString('en-GB')
}

/** Makes `parent` hold these children. An element with an id stays in place while others come and go before it. */
export function show(parent: Element, ...children: Children): void {
  const wanted = nodesOf(children).map((child) =>
    typeof child === 'string' ? document.createTextNode(child) : child,
  )
  const wantedIds = new Set(wanted.map(idOf).filter((id) => id !== ''))
  const present: Node[] = [...parent.childNodes]
  for (const node of wanted) {
    const at = idOf(node) === '' ? -1 : present.findIndex((old) => idOf(old) === idOf(node))
    if (at > 0) for (const surplus of present.splice(0, at)) parent.removeChild(surplus)
    const [old] = present
    if (old === undefined || (at === -1 && wantedIds.has(idOf(old)))) {
      parent.insertBefore(node, old ?? null)
      continue
    }
    present.shift()
    if (old === node) continue
    if (isAlike(old, node)) update(old, node)
    else parent.replaceChild(node, old)
  }
  for (const surplus of present) parent.removeChild(surplus)
}

function idOf(node: Node): string {
  return node instanceof Element ? node.id : ''
}

/** An element is never reused for one with a different id. */
function isAlike(old: Node, node: Node): boolean {
  return old.nodeName === node.nodeName && idOf(old) === idOf(node)
}

function update(old: Node, node: Node): void {
  if (!(old instanceof Element && node instanceof Element)) {
    if (old.nodeValue !== node.nodeValue) old.nodeValue = node.nodeValue
    return
  }
  if (old instanceof HTMLDetailsElement) node.toggleAttribute('open', old.open)
  for (const { name } of [...old.attributes]) if (!node.hasAttribute(name)) old.removeAttribute(name)
  for (const { name, value } of node.attributes)
    if (old.getAttribute(name) !== value) old.setAttribute(name, value)
  for (const name of HANDLERS) Object.assign(old, { [name]: (node as HTMLElement)[name] ?? null })
  const [drawn, chosen] = [old, node].map((one) =>
    one instanceof HTMLSelectElement ? one.querySelector<HTMLOptionElement>('[selected]')?.value : undefined,
  )
  show(old, ...node.childNodes)
  // Once the user has touched a field, it no longer follows its attributes. An open list may be ahead of its event.
  if (old instanceof HTMLSelectElement && (drawn !== chosen || old !== document.activeElement))
    old.value = chosen!
  if (!(old instanceof HTMLInputElement)) return
  old.checked = old.defaultChecked
  if (old.hasAttribute('value') && old.value !== old.defaultValue) old.value = old.defaultValue
}
