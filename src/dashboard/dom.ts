/**
 * Builds DOM elements without parsing HTML, so names from users and members always stay text. Panels render from
 * scratch, and `show` applies only the differences, which preserves focus, selection and typed input.
 */

type Handler = 'onclick' | 'onsubmit' | 'oninput' | 'onchange' | 'onpointerenter' | 'onpointerleave'
const HANDLERS: readonly Handler[] = [
  'onclick',
  'onsubmit',
  'oninput',
  'onchange',
  'onpointerenter',
  'onpointerleave',
]

type Attribute = string | number | boolean | undefined | ((event: never) => void)
/** Attributes and event handlers by name. Undefined and false are omitted. */
export type Attributes = Readonly<Record<string, Attribute>>
export type Child = Node | string | number | undefined | false
export type Children = readonly (Child | readonly Child[])[]

const SVG = 'http://www.w3.org/2000/svg'

function filled<Made extends Element>(element: Made, attributes: object, children: Children): Made {
  for (const [name, value] of Object.entries(attributes) as [string, Attribute][]) {
    if (value === undefined || value === false) continue
    if (HANDLERS.includes(name as Handler)) Object.assign(element, { [name]: value })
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

/** Makes `parent` hold these children. */
export function show(parent: Element, ...children: Children): void {
  const wanted = nodesOf(children).map((child) =>
    typeof child === 'string' ? document.createTextNode(child) : child,
  )
  const present = [...parent.childNodes]
  for (const [index, node] of wanted.entries()) {
    const old = present[index]
    if (old === undefined) parent.append(node)
    else if (old === node) continue
    else if (isAlike(old, node)) update(old, node)
    else old.replaceWith(node)
  }
  for (const surplus of present.slice(wanted.length)) surplus.remove()
}

/** An element is never reused for one with a different id. */
function isAlike(old: Node, node: Node): boolean {
  if (old.nodeName !== node.nodeName) return false
  return !(old instanceof Element && node instanceof Element) || old.id === node.id
}

function update(old: Node, node: Node): void {
  if (!(old instanceof Element && node instanceof Element)) {
    if (old.nodeValue !== node.nodeValue) old.nodeValue = node.nodeValue
    return
  }
  for (const { name } of [...old.attributes]) if (!node.hasAttribute(name)) old.removeAttribute(name)
  for (const { name, value } of node.attributes)
    if (old.getAttribute(name) !== value) old.setAttribute(name, value)
  for (const name of HANDLERS) Object.assign(old, { [name]: (node as HTMLElement)[name] ?? null })
  show(old, ...node.childNodes)
}
