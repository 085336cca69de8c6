/**
 * Captures the asynchronous context of the present call, such as its request's AsyncLocalStorage, for work that another call
 * starts later. The result may be used once. A promise callback runs where it was attached, so this needs no module of Node.
 */
export function callersContext<Result>(): (work: () => Promise<Result>) => Promise<Result> {
  let begin: (work: () => Promise<Result>) => void
  const result = new Promise<() => Promise<Result>>((resolve) => {
    begin = resolve
  }).then((work) => work())
  return (work) => {
    begin(work)
    return result
  }
}
