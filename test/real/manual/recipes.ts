/** The code of the recipes as functions, and clients that a test can stop between any two of their calls. */
import { compileFunction } from 'node:vm'
import { z } from 'zod'
import { type Database, type Migrated, type Mirror, type Page, SKIP } from '../../../src/client/node.js'
import type { Any } from '../../generated/client-model/dice.js'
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
  deleteUser(id: string): Promise<void>
  saveProfile(id: string, profile: { email: string; handle: string }): Promise<string | undefined>
  transfer(id: string, from: string, to: string, cents: number): Promise<boolean>
  putIn(user: string, product: string): Promise<void>
  checkOut(user: string, id: string): Promise<string[] | undefined>
  createIndexes(): Promise<void>
  addOrder(id: string, order: Order): Promise<void>
  saveOrder(id: string, change: (order: Order) => Order): Promise<boolean>
  ordersWithStatus(status: string): AsyncIterable<Order & { id: string }>
  runNightly(name: string, night: string, job: (signal: AbortSignal) => unknown): Promise<boolean>
  credit(event: { id: string; userId: string; cents: number }): Promise<void>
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
  setAddress(id: string, address: object): Promise<void>
  backfill(): Promise<Migrated>
  feedIndex(index: object, signal: AbortSignal): Promise<void>
}

export function blocks(language: string): string[] {
  return [...TEXT.matchAll(new RegExp(`^\`\`\`${language}\\n(.*?)^\`\`\``, 'gms'))].map(([, code]) => code!)
}

export const CODE = PAGES.flatMap(recipeCodeOf).join('\n')

export const CART_CODE = recipeCodeOf('docs/recipes/cart.md').join('\n')

/** The same code with single calls in place of its transactions. */
export function withoutTransactions(code: string): string {
  return `${code.replaceAll('db.transaction(', 'oneByOne(')}
    async function oneByOne(work) {
      const writes = []
      const note = (method) => (bucket, ...given) => writes.push(() => bucket[method](...given))
      const result = await work({ get: (bucket, key) => bucket.get(key), set: note('set'), delete: note('delete') })
      for (const write of writes) await write()
      return result
    }`
}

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
    'z',
  ])
  return make(db, localStorage, timer, SKIP, z)
}

/** Decides when a call is made, and what its caller gets. */
export type Around = (call: () => Promise<unknown>) => Promise<unknown>

/** `db` with a prefix before the name of each bucket. Each call, each step of a listing, and each read and commit of a transaction goes through `around`. */
export function scoped(db: Database, prefix: string, around: Around = (call) => call()): Database {
  const intercepted = <Target extends object>(target: Target): Target =>
    new Proxy(target, {
      get(_, name) {
        if (name === 'own') return target
        const method = (Reflect.get(target, name) as (...given: unknown[]) => Promise<unknown>).bind(target)
        if (name === 'index') return (field: string) => intercepted(method(field))
        if (name !== 'entries' && name !== 'keys')
          return (...given: unknown[]) => around(() => method(...given))
        return (...given: unknown[]) => ({ [Symbol.asyncIterator]: () => intercepted(method(...given)) })
      },
    })
  const inside = (tx: Any) => ({
    get: (bucket: Any, key: string) => around(() => tx.get(bucket.own, key)),
    set: (bucket: Any, ...given: unknown[]) => tx.set(bucket.own, ...given),
    delete: (bucket: Any, key: string) => tx.delete(bucket.own, key),
  })
  const beforeCommit = (result: unknown) => around(async () => result)
  return {
    transaction: (work: Any) => db.transaction((tx) => work(inside(tx)).then(beforeCommit)),
    atomic: (name: string) => intercepted(db.atomic(prefix + name)),
    bucket: (name: string) => intercepted(db.bucket(prefix + name)),
    documents: (name: string, options?: object) => intercepted(db.documents(prefix + name, options)),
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

/** How the claims differ from the values of the profiles, while nobody writes. */
export async function claimFaults(db: Database): Promise<string[]> {
  const claims = (await all(db.atomic('claims').entries())).map(([key, id]) => `${id} has ${key}`)
  const held = (await all(db.atomic<Record<string, string>>('profiles').entries())).flatMap(([id, profile]) =>
    ['email', 'handle'].map((field) => `${id} has ${field}/${profile[field]!.trim().toLowerCase()}`),
  )
  return [...new Set(claims).symmetricDifference(new Set(held))]
}

/** The accounts that are not what their transfers have made of `opening`, while nobody writes. */
export async function accountFaults(db: Database, opening = 10): Promise<string[]> {
  const transfers = await all(db.atomic<{ from: string; to: string; cents: number }>('transfers').entries())
  return (await all(db.atomic<number>('accounts').entries())).flatMap(([name, has]) => {
    let sum = opening
    for (const [, { from, to, cents }] of transfers)
      sum += cents * (Number(to === name) - Number(from === name))
    return has === sum && has >= 0 ? [] : `${name} has ${has} of ${sum}`
  })
}

/** The products whose stock and orders do not add up to `opening`, while nobody writes. */
export async function stockFaults(db: Database, opening = 10): Promise<string[]> {
  const ordered = (await all(db.atomic<string[]>('orders').entries())).flatMap(([, products]) => products)
  return (await all(db.atomic<number>('stock').entries())).flatMap(([product, left]) => {
    const sold = ordered.filter((one) => one === product).length
    return left >= 0 && left + sold === opening ? [] : `${sold} × ${product} sold, and ${left} left`
  })
}
