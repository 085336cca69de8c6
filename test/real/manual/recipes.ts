/** The code of the recipes as functions, and clients that a test can stop between any two of their calls. */
import { compileFunction } from 'node:vm'
import { type Database, type Mirror, type Page, SKIP } from '../../../src/client/node.js'
import { recipeCodeOf } from '../ecosystem/samples/recipe-code.js'
import { pagesIn, textOf } from '../ecosystem/samples/samples.js'

/** Their tests load them by themselves. */
const ELSEWHERE = ['docs/recipes/atomic-keys.md', 'docs/recipes/cart.md', 'docs/recipes/delete-tenant.md']
const PAGES = pagesIn('docs/recipes').filter((page) => !ELSEWHERE.includes(page))
const TEXT = PAGES.map(textOf).join('')

export interface Order {
  status: string
  notes?: string[]
}

export interface Item {
  id: string
  text: string
}

export interface List {
  add(text: string): void
  remove(item: Item): void
  items(): Item[]
  sync(): Promise<void>
}

export interface Recipes {
  findByEmail(email: string): Promise<{ id: string } | undefined>
  setEmail(id: string, email: string): Promise<boolean>
  freeIfUnused(email: string): Promise<string | undefined>
  repairEmails(): Promise<string[]>
  setUnique(id: string, fields: Record<string, string>): Promise<string | undefined>
  repairClaims(field: string): Promise<string[]>
  openAccount(name: string): Promise<void>
  move(id: string, amounts: [string, number][], order?: unknown): Promise<boolean>
  orderOf(id: string): Promise<unknown>
  finishHeldMoves(): Promise<Map<string, Error>>
  repairAccounts(): Promise<string[]>
  createIndexes(): Promise<void>
  addOrder(id: string, order: Order): Promise<void>
  saveOrder(id: string, change: (order: Order) => Order): Promise<boolean>
  ordersWithStatus(status: string): AsyncIterable<Order & { id: string }>
  runNightly(name: string, night: string, job: (signal: AbortSignal) => unknown): Promise<boolean>
  credit(event: { id: string; userId: string; cents: number }): Promise<void>
  balance(userId: string): Promise<number>
  handleWebhook(
    event: { id: string },
    handle: (event: unknown, signal: AbortSignal) => unknown,
  ): Promise<number>
  addDevice(key: string, name: string): Promise<void>
  configureDevice(key: string, desired: object): Promise<void>
  reportState(key: string, reported: object): Promise<object | undefined>
  removeDevice(key: string): Promise<void>
  removeDevicesOf(customer: string): Promise<void>
  openList(key: string): List
  keepInSync(list: List, show: (items: Item[], error: unknown) => void): Promise<never>
  addTicket(tenant: string, id: number, fields: object): Promise<void>
  saveTicket(tenant: string, id: number, changes: object): Promise<boolean>
  tenantToken(user: { name: string; tenant: string }): Promise<{ token: string }>
  screensOf(tenant: string): {
    newest(): Promise<Page<{ id: string }>>
    dueNext(): Promise<Mirror<{ id: string }>>
    dueBetween(from: Date, below: Date): Promise<Page<{ id: string }>>
    overdue(now: Date): Promise<Page<{ id: string }>>
    overdueBadge(now: Date): Promise<number>
  }
  closeTenant(tenant: string, sessions: object): Promise<void>
  isClosed(tenant: string): Promise<boolean>
  eraseClosedTenants(sessions: object): Promise<string[]>
  addressOf(customer: unknown): unknown
  setAddress(id: string, address: object): Promise<void>
  backfill(): Promise<number>
  feedIndex(index: object, signal: AbortSignal): Promise<void>
}

export function blocks(language: string): string[] {
  return [...TEXT.matchAll(new RegExp(`^\`\`\`${language}\\n(.*?)^\`\`\``, 'gms'))].map(([, code]) => code!)
}

export const CODE = PAGES.flatMap(recipeCodeOf).join('\n')

/** The recipes' code with one precaution taken out. */
export function naive(careful: string | RegExp, careless: string): string {
  const code = CODE.replaceAll(careful, () => careless)
  if (code === CODE) throw new Error(`no recipe has ${careful}`)
  return code
}

/** As in a browser, its items are its only enumerable properties. */
export function newStorage(): object {
  return Object.create({
    getItem(this: Record<string, string>, name: string) {
      return this[name] ?? null
    },
    setItem(this: Record<string, string>, name: string, value: string) {
      this[name] = value
    },
  })
}

export function load(
  db: Database,
  code = CODE,
  localStorage = newStorage(),
  timer: unknown = setTimeout,
): Recipes {
  const names = [...code.matchAll(/^(?:(?:async )?function\*?|const) (\w+)/gm)].map(([, name]) => name)
  const make = compileFunction(`'use strict'\n${code}\nreturn { ${names} }`, [
    'db',
    'localStorage',
    'setTimeout',
    'SKIP',
  ])
  return make(db, localStorage, timer, SKIP)
}

/** Decides when a call is made, and what its caller gets. */
export type Around = (call: () => Promise<unknown>) => Promise<unknown>

/** `db` with a prefix before the name of each bucket. Each call, and each step of a listing, goes through `around`. */
export function scoped(db: Database, prefix: string, around: Around = (call) => call()): Database {
  const intercepted = <Target extends object>(target: Target): Target =>
    new Proxy(target, {
      get(_, name) {
        const method = (Reflect.get(target, name) as (...given: unknown[]) => Promise<unknown>).bind(target)
        if (name === 'index') return (field: string) => intercepted(method(field))
        if (name !== 'entries' && name !== 'keys')
          return (...given: unknown[]) => around(() => method(...given))
        return (...given: unknown[]) => ({ [Symbol.asyncIterator]: () => intercepted(method(...given)) })
      },
    })
  return {
    atomic: (name: string) => intercepted(db.atomic(prefix + name)),
    bucket: (name: string) => intercepted(db.bucket(prefix + name)),
    documents: (name: string) => intercepted(db.documents(prefix + name)),
  } as Database
}

export function gate(): { opened: Promise<void>; open: () => void } {
  let open!: () => void
  const opened = new Promise<void>((resolve) => {
    open = resolve
  })
  return { opened, open }
}

export async function all<Each>(iterable: AsyncIterable<Each>): Promise<Each[]> {
  const found: Each[] = []
  for await (const each of iterable) found.push(each)
  return found
}

export function textsOf(list: List): string[] {
  return list
    .items()
    .map(({ text }) => text)
    .sort()
}

/** What is wrong with the users and their pointers, while nobody writes. */
export async function emailFaults(db: Database, addresses: readonly string[]): Promise<string[]> {
  const users = await all(db.atomic<{ email?: string }>('users').entries())
  const faults: string[] = []
  for (const address of addresses) {
    const owners = users.filter(([, { email }]) => email === address).map(([id]) => id)
    const found = (await load(db).findByEmail(address))?.id ?? ''
    if (owners.join() !== found) faults.push(`${address} belongs to [${owners}], and finds [${found}]`)
  }
  return faults
}

/** What is wrong with the lists of orders, while nobody writes. */
export async function orderFaults(db: Database, statuses: readonly string[], code = CODE): Promise<string[]> {
  const orders = await all(db.atomic<Order>('orders').entries())
  const faults: string[] = []
  for (const status of statuses) {
    const stored = orders.filter(([, order]) => order.status === status).map(([id]) => id)
    const listed = (await all(load(db, code).ordersWithStatus(status))).map(({ id }) => id)
    if (`${stored.sort()}` !== `${listed.sort()}`)
      faults.push(`${status} has [${stored}], and lists [${listed}]`)
  }
  return faults
}

/** The values of profiles that their claims do not protect, while nobody writes. */
export async function claimFaults(db: Database): Promise<string[]> {
  const claims = new Map(await all(db.atomic('claims').entries()))
  return (await all(db.atomic<object>('profiles').entries())).flatMap(([id, profile]) =>
    Object.entries(profile)
      .map((pair) => pair.join('/'))
      .filter((key) => claims.get(key) !== id)
      .map((key) => `${id} has ${key} without its claim`),
  )
}

/** The accounts that are not the sum of their moves, while nobody writes. A hold has taken its amount, and given none yet. */
export async function accountFaults(db: Database, mayHold = false): Promise<string[]> {
  const moves = await all(db.atomic<{ amounts: Record<string, number>; state: string }>('moves').entries())
  const accounts = await all(db.atomic<{ free: number; holds: string[] }>('accounts').entries())
  return accounts.flatMap(([name, { free, holds }]) => {
    let sum = 0
    for (const [id, { amounts, state }] of moves)
      if (holds.includes(id)) sum += Math.min(amounts[name]!, 0)
      else if (state === 'done') sum += amounts[name] ?? 0
    return free === sum && free >= 0 && (mayHold || holds.length === 0)
      ? []
      : `${name} has ${free} of ${sum}, and holds [${holds}]`
  })
}
