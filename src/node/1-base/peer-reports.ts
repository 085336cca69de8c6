/**
 * A report of which a service keeps its connected peers told, and what they have reported in turn. Both last as long as
 * the connection. A service that names it as its `peerReports` need not handle the end of one.
 */
export class PeerReports<Report> {
  /** The latest, by connected peer. */
  readonly heard = new Map<string, Report>()
  readonly told = new Map<string, Report>()
  readonly #send: (peer: string, report: Report) => void
  readonly #isSame: (told: Report, report: Report) => boolean

  constructor(
    send: (peer: string, report: Report) => void,
    isSame?: (told: Report, report: Report) => boolean,
  ) {
    this.#send = send
    this.#isSame = isSame ?? ((told, report) => JSON.stringify(told) === JSON.stringify(report))
  }

  /** Sends the report, unless the peer has it. A peer that was told nothing has `presumed`. */
  tell(peer: string, report: Report, presumed?: Report): void {
    const told = this.told.get(peer) ?? presumed
    if (told !== undefined && this.#isSame(told, report)) return
    this.told.set(peer, report)
    this.#send(peer, report)
  }

  /** A peer that was still joining has dropped what it was told. Its first report shows that it listens now. */
  hear(peer: string, report: Report): void {
    if (!this.heard.has(peer)) this.told.delete(peer)
    this.heard.set(peer, report)
  }

  forget(peer: string): void {
    this.heard.delete(peer)
    this.told.delete(peer)
  }
}
