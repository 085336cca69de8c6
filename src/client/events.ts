/** What a client tells the program about its connections, retries and watches. */

/** The events that `onEvent` receives. */
export type ClientEvent =
  | { readonly type: 'connected'; readonly address: string; readonly node: string }
  | { readonly type: 'disconnected'; readonly address: string; readonly reason: string }
  /** Members whose nodes own keys now. */
  | { readonly type: 'topology'; readonly members: readonly string[] }
  /** A watch stays with a node that is cut off from the others, because it has found no other. It may miss changes meanwhile. */
  | { readonly type: 'stale'; readonly address: string; readonly reason: string }
  /** A listener of a mirror has thrown or rejected. The mirror and its other listeners go on. */
  | { readonly type: 'listener-failed'; readonly error: unknown }
  /** A call was tried more than once, or a watch is about to reconnect. */
  | {
      readonly type: 'retried'
      readonly op: string
      readonly attempts: readonly { readonly address: string; readonly reason: string; readonly ms: number }[]
    }
