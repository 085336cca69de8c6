/** The oldest three items that are not ticked: a live window on an index. The node sends only what enters or leaves it. */

export async function nextUp(db) {
  const open = await db.documents('items').index('done').mirror({ equals: false, limit: 3, wait: false })
  open.subscribe(() => {
    const texts = [...open.values()].flatMap(({ text }) => text ?? [])
    document.querySelector('#next-up').textContent = texts.length > 0 ? `Next up: ${texts.join(', ')}` : ''
  })
  return open
}
