/** The order in which reads show the added members of a set, by their JSON: numbers rising, then the rest. */
export function byShownOrder(a: string, b: string): number {
  const order = isNumber(a) && isNumber(b) ? Number(a) - Number(b) : Number(isNumber(b)) - Number(isNumber(a))
  return order || (a < b ? -1 : Number(a > b))
}

function isNumber(text: string): boolean {
  return /^[-\d]/.test(text)
}
