/**
 * One attempt to connect: the steps of the real handshake, each at its own time, any of which may never happen. Between them
 * processes die, ways are cut and the other side connects from its end.
 */
import { checkCompatibility, refusalText } from '../../../src/io/network/handshake.js'
import type { DialFailure, Hello } from '../../../src/ports/network.js'
import type { Connection } from './connection.js'
import type { SimNetwork } from './network.js'

const HANDSHAKE_MS = 5_000
const HANDSHAKE_BYTES = 200

export type DialOutcome =
  | { readonly status: 'up'; readonly peerId: string }
  /** The two are already connected. */
  | { readonly status: 'duplicate'; readonly peerId: string }
  | { readonly status: 'failed'; readonly reason: DialFailure; readonly text: string }

export class Dial {
  readonly #dialler: SimNetwork
  readonly #address: string
  readonly #expected: { readonly id: string | undefined; readonly name: string | undefined }
  #done: ((outcome: DialOutcome) => void) | undefined
  #connection: Connection | undefined

  constructor(
    dialler: SimNetwork,
    address: string,
    expected: { readonly id: string | undefined; readonly name: string | undefined },
    done: (outcome: DialOutcome) => void,
  ) {
    this.#dialler = dialler
    this.#address = address
    this.#expected = expected
    this.#done = done
  }

  begin(): void {
    this.#dialler.fabric.timeline.after(HANDSHAKE_MS, 'handshake timeout', () => {
      if (this.#done === undefined) return
      this.#abandon('the handshake took too long')
      this.#finish({ status: 'failed', reason: 'deadline', text: 'the handshake took too long' })
    })
    this.#travel(true, () => this.#reached())
  }

  /** The attempt is no longer wanted. */
  cancel(): void {
    if (this.#done === undefined) return
    this.#done = undefined
    this.#abandon('no longer wanted')
  }

  #abandon(reason: string): void {
    const connection = this.#connection
    if (connection === undefined || connection.isBroken) return
    this.#dialler.fabric.closeFrom(connection, connection.dialler, reason)
  }

  /** One message of the handshake; over a cut way it is lost for good. */
  #travel(there: boolean, arrived: () => void): void {
    const { fabric, address } = this.#dialler
    const link = there ? fabric.link(address, this.#address) : fabric.link(this.#address, address)
    fabric.timeline.after(link.delayMs(HANDSHAKE_BYTES), `handshake ${address} ${this.#address}`, () => {
      if (!link.cut && this.#done !== undefined && this.#dialler.process.alive) arrived()
    })
  }

  #reached(): void {
    const { fabric, process } = this.#dialler
    if (fabric.isDark(this.#address)) return
    const acceptor = fabric.listener(this.#address)
    const refused = (): void =>
      this.#finish({ status: 'failed', reason: 'unreachable', text: 'connection refused' })
    if (acceptor === undefined) return this.#travel(false, () => process.enter('refused', refused))
    const prove = () => this.#prove(acceptor, this.#dialler.hello(acceptor.hello().nodeId))
    this.#travel(false, () => process.enter('challenge', prove))
  }

  #prove(acceptor: SimNetwork, hello: Hello): void {
    this.#travel(true, () => {
      if (acceptor.process.alive) acceptor.process.enter('proof', () => this.#proven(acceptor, hello))
    })
  }

  /** In the accepting process. */
  #proven(acceptor: SimNetwork, hello: Hello): void {
    if (this.#done === undefined || !this.#dialler.process.alive || acceptor.isStopped) return
    const answer = acceptor.hello()
    const verdict = checkCompatibility(answer, hello)
    const { id, name } = this.#expected
    const isAnother = id !== undefined && id !== answer.nodeId
    const isSought = isAnother && name !== undefined && !this.#dialler.isNamed(answer.nodeId)
    if (isSought) acceptor.sink.sought?.(hello, name)
    if (verdict === 'other-cluster' || (isSought && verdict === 'welcome')) acceptor.sink.stranger?.(hello)
    if (verdict === 'other-cluster' || verdict === 'no-common-version') this.#unlike(acceptor, verdict, hello)
    else if (verdict !== 'welcome') this.#refuse(answer, verdict, 'refused by the acceptor')
    else if (isAnother)
      this.#refuse(answer, 'wrong-node', 'another node answers there', () => {
        if (isSought) this.#dialler.sink.stranger?.(answer)
      })
    else this.#admit(acceptor, hello)
  }

  /** Both nodes are asked even if they are connected already, as in the real handshake. */
  #admit(acceptor: SimNetwork, hello: Hello): void {
    const isAdmitted = acceptor.sink.admits?.(hello, false) ?? true
    const answer = acceptor.hello(hello.nodeId, hello)
    if (isAdmitted && !acceptor.fabric.isConnected(acceptor, this.#dialler))
      this.#accept(acceptor, answer, hello)
    else this.#refuse(answer, 'duplicate', '', () => this.#dialler.sink.admits?.(answer, true))
  }

  #accept(acceptor: SimNetwork, answer: Hello, hello: Hello): void {
    const connection = acceptor.fabric.register(
      { network: this.#dialler, peerId: answer.nodeId, peerHello: answer, up: false },
      { network: acceptor, peerId: hello.nodeId, peerHello: hello, up: false },
    )
    this.#connection = connection
    acceptor.adopt(connection)
    acceptor.raise(connection)
    this.#travel(false, () => this.#dialler.process.enter('welcome', () => this.#welcomed(connection)))
  }

  #welcomed(connection: Connection): void {
    if (this.#done === undefined) return
    const { peerId, peerHello } = connection.dialler
    if (this.#dialler.sink.admits?.(peerHello, true) === false) {
      this.#abandon('not admitted')
      return this.#finish({ status: 'duplicate', peerId })
    }
    if (connection.isBroken) return this.#finish({ status: 'failed', reason: 'unreachable', text: 'closed' })
    this.#connection = undefined
    this.#dialler.adopt(connection)
    this.#dialler.raise(connection)
    this.#finish({ status: 'up', peerId })
  }

  /** Both are told that they are not to talk to each other. */
  #unlike(acceptor: SimNetwork, verdict: 'other-cluster' | 'no-common-version', hello: Hello): void {
    const answer = acceptor.hello()
    acceptor.sink.refused?.(hello, verdict, refusalText(verdict, answer, hello))
    const text = refusalText(verdict, hello, answer)
    this.#refuse(answer, verdict, text, () => {
      if (verdict === 'other-cluster') this.#dialler.sink.stranger?.(answer)
      this.#dialler.sink.refused?.(answer, verdict, text)
    })
  }

  #refuse(answer: Hello, reason: DialFailure, text: string, told: () => void = () => {}): void {
    const peerId = answer.nodeId
    const outcome: DialOutcome =
      reason === 'duplicate' ? { status: 'duplicate', peerId } : { status: 'failed', reason, text }
    this.#travel(false, () =>
      this.#dialler.process.enter('refusal', () => {
        told()
        this.#finish(outcome)
      }),
    )
  }

  #finish(outcome: DialOutcome): void {
    const done = this.#done
    this.#done = undefined
    done?.(outcome)
  }
}
