/**
 * Tellers move money between accounts with `db.transaction`, and audit them. An empty account is deleted. Each transfer
 * writes a receipt, so the end shows whether one in doubt has counted, and whether all have counted once and whole.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { type Client, open, RotundaError } from '../../../src/client/node.js'
import type { Prng } from '../../generated/sim/prng.js'
import { until } from '../../support/processes/until.js'

const ACCOUNTS = ['a', 'b', 'c', 'd', 'e']
const MONEY = 10
const TIMEOUTS_MS = [300, 800, 2_000]
const THINK_MS = 10
/** Before the first fault, so that there is something to lose. */
const CALM_TRANSFERS = 10
const FAULT_CODES = ['QUORUM_UNMET', 'TIMEOUT', 'UNREACHABLE', 'NOT_READY', 'OVERLOADED', 'STORAGE_FULL']

type Balance = readonly [account: string, money: number]

interface Receipt {
  readonly from: string
  readonly to: string
  readonly amount: number
}

export class Bank {
  readonly problems: string[] = []
  /** The first knows all nodes. Each other one stays with one node, so that both sides of a partition have tellers. */
  readonly #clients: readonly Client[]
  readonly #prng: Prng
  readonly #upgrades: boolean
  /** By the key of the receipt. */
  readonly #fates = new Map<string, 'committed' | 'not written' | 'in doubt'>()
  #transfers = 0
  #audits = 0

  /** `upgrades`: transactions may be refused, since a member has the last release. */
  constructor(urls: readonly string[], prng: Prng, upgrades: boolean) {
    this.#clients = [open(urls), ...urls.map((url) => open(url, { direct: false }))]
    this.#prng = prng
    this.#upgrades = upgrades
  }

  async found(withinMs: number): Promise<void> {
    await accountsOf(this.#clients[0]!).create(ACCOUNTS[0]!, MONEY, { timeoutMs: withinMs })
    const isWarm = async () => {
      await this.#transfer(this.#clients[0]!, this.#prng)
      return [...this.#fates.values()].filter((fate) => fate === 'committed').length >= CALM_TRANSFERS
    }
    if (!this.#upgrades) await until('the first transfers have committed', isWarm, withinMs)
  }

  work(over: AbortSignal): Promise<void>[] {
    return [...this.#clients, ...this.#clients].map(async (db, number) => {
      const prng = this.#prng.split(`teller ${number}`)
      while (!over.aborted) {
        await (prng.chance(0.3) ? this.#audit(db, prng) : this.#transfer(db, prng))
        await sleep(prng.exponential(THINK_MS))
      }
    })
  }

  /** Call it after the faults. Resolves with a summary. */
  async settle(withinMs: number): Promise<string> {
    const db = this.#clients[0]!
    const options = { timeoutMs: withinMs }
    let balances: readonly number[] = []
    // No account is blocked. It writes them all, so no transfer in doubt can commit after it.
    const rewrite = async () => {
      balances = await db.transaction(async (tx) => {
        const found = await tx.getMany(accountsOf(db), ACCOUNTS)
        for (const [at, name] of ACCOUNTS.entries()) tx.set(accountsOf(db), name, found[at]!.value ?? 0)
        return found.map(({ value = 0 }) => value)
      })
      return true
    }
    await until('all accounts can be written', () => rewrite().catch(() => false), withinMs)
    const receipts = new Map(await Array.fromAsync(receiptsOf(db).entries(options)))
    const inDoubt = [...this.#fates.keys().filter((key) => this.#fates.get(key) === 'in doubt')]
    for (const key of inDoubt) {
      const { value } = await receiptsOf(db).get(key, options)
      if (value !== undefined) receipts.set(key, value)
    }
    for (const [key, fate] of this.#fates)
      if (fate !== 'in doubt' && receipts.has(key) !== (fate === 'committed'))
        this.problems.push(
          `${key} was ${fate}, and its receipt is ${receipts.has(key) ? 'listed' : 'missing'}`,
        )
    const due = ACCOUNTS.map((name, at) =>
      receipts
        .values()
        .reduce(
          (sum, { from, to, amount }) => sum + amount * (+(to === name) - +(from === name)),
          at === 0 ? MONEY : 0,
        ),
    )
    if (due.join() !== balances.join())
      this.problems.push(`the accounts have ${balances}, and by their receipts ${due}`)
    const counted = inDoubt.filter((key) => receipts.has(key)).length
    return `the bank: ${receipts.size} transfers, ${this.#audits} audits; of ${inDoubt.length} transfers in doubt, ${counted} have counted`
  }

  async close(): Promise<void> {
    await Promise.all(this.#clients.map((db) => db.close()))
  }

  async #transfer(db: Client, prng: Prng): Promise<void> {
    const key = `transfer ${++this.#transfers}`
    const pair = prng.shuffled(ACCOUNTS).slice(0, 2)
    const [accounts, wanted] = [accountsOf(db), prng.pick([1, 3, MONEY])]
    try {
      const hasMoved = await db.transaction(
        async (tx) => {
          const read = async (name: string) => [name, (await tx.get(accounts, name)).value ?? 0] as const
          const both = await Promise.all(pair.map(read))
          const [[from, source], [to, target]] = both.sort(([, one], [, other]) => other - one) as [
            Balance,
            Balance,
          ]
          const amount = Math.min(source, wanted)
          if (amount === 0) return false
          if (amount === source) tx.delete(accounts, from)
          else tx.set(accounts, from, source - amount)
          tx.set(accounts, to, target + amount)
          tx.set(receiptsOf(db), key, { from, to, amount })
          return true
        },
        { timeoutMs: prng.pick(TIMEOUTS_MS) },
      )
      this.#fates.set(key, hasMoved ? 'committed' : 'not written')
    } catch (error) {
      this.#fates.set(key, this.#failed(error).isIndeterminate ? 'in doubt' : 'not written')
    }
  }

  /** By one snapshot, or by single reads that are checked in the end. */
  async #audit(db: Client, prng: Prng): Promise<void> {
    const [accounts, isSnapshot] = [accountsOf(db), prng.chance(0.6)]
    try {
      const found = await db.transaction(
        (tx) =>
          isSnapshot
            ? tx.getMany(accounts, ACCOUNTS)
            : Promise.all(ACCOUNTS.map((name) => tx.get(accounts, name))),
        { timeoutMs: prng.pick(TIMEOUTS_MS) },
      )
      const balances = found.map(({ value = 0 }) => value)
      this.#audits++
      if (balances.reduce((sum, one) => sum + one) !== MONEY)
        this.problems.push(`an audit found ${balances}, and the bank has ${MONEY}`)
    } catch (error) {
      this.#failed(error)
    }
  }

  #failed(error: unknown): RotundaError {
    if (!(error instanceof RotundaError)) throw error
    const isTooEarly = error.code === 'BAD_PARAM' && this.#upgrades
    if (!isTooEarly && !FAULT_CODES.includes(error.code))
      this.problems.push(`a transaction failed with ${error.code}: ${error.message}`)
    return error
  }
}

function accountsOf(db: Client) {
  return db.atomic<number>('accounts')
}

function receiptsOf(db: Client) {
  return db.atomic<Receipt>('receipts')
}
