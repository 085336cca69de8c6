/**
 * The cluster changes that operators can make, with their fields and labels. The panel shows a plan, and applies it
 * once confirmed. Progress is shown by rebalance-panel.ts.
 */

import type { ClusterJson, PlanJson, ShareJson } from '../common/status/cluster-json.js'
import { forecastText } from '../common/status/loss-forecast.js'
import { zoneCopiesText } from '../common/status/zone-copies.js'
import { bytesText, count } from '../diagnostics/amounts.js'
import { currentMembers } from '../diagnostics/members.js'
import { lossText, majorityLossForecast, wayBackText } from '../diagnostics/storage/losses.js'
import { ApiError, ask, mayBeDone } from './api.js'
import { mayAdminister } from './data/keys.js'
import { button, type Child, columnHead, html, refusal, submitted } from './dom.js'
import { Form } from './form.js'
import { joinSteps } from './join-steps.js'

/** How long the node may take for a change, and how much longer its answer may. */
const CHANGE_MS = 30_000
const ANSWER_MS = 5_000

const NO_CONSENT = { loseData: '', oneCopy: '' }

/** Form values, sent as the query of a plan and as the body of a change. */
type Values = Readonly<Record<string, string | number | undefined>>

interface Field {
  readonly name: string
  readonly words: string
  /** `member`: a choice among the current members. */
  readonly kind: 'member' | 'text' | 'number'
  readonly isRequired: boolean
}

interface Change {
  readonly kind: string
  /** The label in the list of changes. */
  readonly words: string
  readonly fields: readonly Field[]
  /** The label of the confirm button. Undefined if the change is made only by starting a new node. */
  readonly does?: (values: Values) => string
  /** The flags of the new node, if the change needs one. */
  readonly newNode?: (values: Values) => Values
}

const field = (name: string, words: string, kind: Field['kind'], isRequired = true): Field => ({
  name,
  words,
  kind,
  isRequired,
})
const MEMBER = field('member', 'Member', 'member')

const CHANGES: readonly Change[] = [
  {
    kind: 'join',
    words: 'A machine joins',
    fields: [
      field('member', 'Its name', 'text'),
      field('weight', 'Weight', 'number', false),
      field('zone', 'Zone', 'text', false),
    ],
    newNode: ({ member: name, weight, zone }) => ({ name, weight, zone }),
  },
  { kind: 'leave', words: 'A member leaves', fields: [MEMBER], does: ({ member }) => `Let ${member} leave` },
  {
    kind: 'weight',
    words: 'A member’s weight changes',
    fields: [MEMBER, field('weight', 'Weight', 'number')],
    does: ({ member, weight }) => `Give ${member} the weight ${weight}`,
  },
  {
    kind: 'zone',
    words: 'A member’s zone changes',
    fields: [MEMBER, field('zone', 'Zone', 'text')],
    does: ({ member, zone }) => `Put ${member} into zone ${zone}`,
  },
  {
    kind: 'replace',
    words: 'A new machine replaces a dead member',
    fields: [MEMBER, field('by', 'Name of the new machine', 'text')],
    does: ({ member, by }) => `Replace ${member} by ${by} permanently`,
    newNode: ({ by: name }) => ({ name }),
  },
  {
    kind: 'remove',
    words: 'A dead member is removed',
    fields: [MEMBER],
    does: ({ member }) => `Remove ${member} permanently`,
  },
  {
    kind: 'split',
    words: 'The partitions are split',
    fields: [field('partitions', 'Partitions (twice as many, if empty)', 'number', false)],
    does: ({ partitions }) =>
      partitions === undefined ? 'Double the partitions' : `Split into ${partitions} partitions`,
  },
  {
    kind: 'copies',
    words: 'The replication factor changes',
    fields: [field('copies', 'Members that hold each key (N)', 'number')],
    does: ({ copies }) => `Set the replication factor to ${copies}`,
  },
]

function planOf({ kind }: Change, values: Values): Promise<PlanJson> {
  return ask<PlanJson>('v1/cluster/plan', { query: { change: kind, ...values } })
}

/** Throws ApiError if the node refuses, and NoAnswerError if the outcome is unknown. */
async function make({ change, values, plan: { basis } }: Planned, consent: object): Promise<Told> {
  const request = {
    method: 'POST',
    query: { timeout: CHANGE_MS },
    withinMs: CHANGE_MS + ANSWER_MS,
    body: JSON.stringify({ ...values, ...consent, basis }),
  } as const
  const { loss, warning } = await ask<Pick<PlanJson, 'loss'> & { warning?: string }>(
    `v1/cluster/${change.kind}`,
    request,
  )
  const name = `${values.member}`
  if (loss !== undefined && loss.partitions > 0)
    return { is: 'told', mood: 'refused', text: `${lossText({ name, ...loss })}. ${wayBackText(name)}` }
  if (warning !== undefined) return { is: 'told', mood: 'note', text: `Recorded. ${warning}` }
  const text = 'Recorded. The partitions that move are shown above until they have arrived.'
  return { is: 'told', mood: 'done', text }
}

interface Told {
  readonly is: 'told'
  readonly mood: 'refused' | 'done' | 'note'
  readonly text: string
  readonly newNode?: Values | undefined
}

interface Planned {
  readonly is: 'planned'
  readonly change: Change
  readonly values: Values
  readonly plan: PlanJson
  /** It was confirmed, and may have been made. */
  readonly isOpen?: true
}

/** `notice` says what came of the last confirmation, if that leaves something to decide. */
type Shown = ((Told | Planned) & { readonly notice?: string | undefined }) | undefined

const OUTDATED =
  'The cluster has changed since the plan that you confirmed, so nothing was done. This is how it is now:'
const OUTDATED_SINCE_TRY =
  'The cluster has changed since that plan, probably by your first confirmation. This one did nothing. If you made the change now:'

function unknownText({ message }: Error): string {
  return `It is not known whether this change was made: ${message.replace(/\.$/, '')}. Look at the members above, or confirm again: it is not made twice.`
}

export class ChangesPanel {
  readonly #changed: () => void
  readonly #choice = new Form({ change: CHANGES[0]!.kind }, () => this.#begin())
  #fields = this.#emptyFields()
  /** Any change of the form removes it. */
  #shown: Shown
  /** It holds only for the plan that is shown. */
  readonly #consent = new Form(NO_CONSENT, () => this.#changed())

  constructor(changed: () => void) {
    this.#changed = changed
  }

  get #change(): Change {
    return CHANGES.find(({ kind }) => kind === this.#choice.values.change)!
  }

  #emptyFields(): Form<string> {
    const empty = Object.fromEntries(this.#change.fields.map(({ name }) => [name, '']))
    return new Form(empty, () => this.#show(undefined))
  }

  #begin(): void {
    this.#fields = this.#emptyFields()
    this.#show(undefined)
  }

  panel(cluster: ClusterJson): Child[] {
    return [
      html('h2', {}, 'Change the cluster'),
      this.#form(cluster),
      html(
        'div',
        { class: 'planned stack', 'aria-live': 'polite' },
        this.#shown?.notice && html('p', { class: 'notice is-soon', role: 'alert' }, this.#shown.notice),
        this.#result(cluster),
      ),
    ]
  }

  #form(cluster: ClusterJson): Node {
    const kinds = CHANGES.map(({ kind, words }) => [kind, words] as const)
    return html(
      'form',
      { class: 'row fields plan-form', onsubmit: submitted(() => void this.#plan()) },
      this.#choice.select('change', 'What changes', kinds, { id: 'change' }),
      this.#change.fields.map((field) => this.#input(field, cluster)),
      html('button', { class: 'main' }, 'Show the plan'),
    )
  }

  #input({ name, words, kind, isRequired }: Field, { members }: ClusterJson): Node {
    const form = this.#fields
    const attributes = { id: `${this.#change.kind}-${name}`, required: isRequired }
    if (kind !== 'member')
      return form.input(name, words, { ...attributes, inputmode: kind === 'number' && 'decimal' })
    const names = currentMembers(members).map((member) => [member.name, member.name] as const)
    if (form.values[name] === '') form.fill({ [name]: names[0]![0] })
    return form.select(name, words, names, attributes)
  }

  #result(cluster: ClusterJson): Child[] {
    const shown = this.#shown
    if (shown === undefined) return []
    if (shown.is === 'told')
      return [
        shown.mood === 'refused' ? refusal(shown.text) : html('p', { class: shown.mood }, shown.text),
        ...(shown.newNode ? commands(shown.newNode, cluster) : []),
      ]
    const { change, values, plan } = shown
    return [
      plan.loss !== undefined &&
        html('p', { class: 'refused' }, html('strong', {}, forecastText(`${values.member}`, plan.loss))),
      plan.majorityLoss !== undefined &&
        html(
          'p',
          { class: 'refused' },
          html('strong', {}, majorityLossForecast(`${values.member}`, plan.majorityLoss)),
        ),
      ...(plan.warnings ?? []).map(({ problem, remedy }) =>
        html('p', { class: 'refused' }, html('strong', {}, `Afterwards: ${problem}.`), ` ${remedy}.`),
      ),
      html('p', {}, html('strong', {}, moved(plan))),
      plan.zones !== undefined &&
        html('p', {}, `Copies of each key then: ${zoneCopiesText(plan.zones.after)}.`),
      plan.moving > 0 &&
        html(
          'p',
          { class: 'note' },
          `${count(plan.moving, 'partition')} ${plan.moving === 1 ? 'is' : 'are'} already moving; this plan starts from their new owners.`,
        ),
      shares(plan),
      ...this.#confirmation(shown),
      ...(change.newNode ? commands(change.newNode(values), cluster) : []),
    ]
  }

  #confirmation(planned: Planned): Child[] {
    const { change, values, plan, isOpen } = planned
    if (change.does === undefined) return []
    if (!mayAdminister())
      return [
        html('p', { class: 'note' }, 'To make this change, sign in with a token that has the scope admin.'),
      ]
    const staying = plan.members.filter(({ after }) => after !== null).length
    const leavesOneCopy = change.kind === 'leave' && staying === 1 && plan.n.before > 1
    const style = isForEver(change) || leavesOneCopy || plan.n.after < plan.n.before ? 'danger' : 'main'
    return [
      plan.loss !== undefined && this.#consent.checkbox('loseData', 'Give up these keys'),
      leavesOneCopy && this.#consent.checkbox('oneCopy', 'Keep each key on one disk only'),
      html(
        'div',
        { class: 'row' },
        button(change.does(values), () => void this.#make(planned), style),
        button(isOpen ? 'Close' : 'Change nothing', () => this.#show(undefined)),
      ),
    ]
  }

  async #plan(notice?: string): Promise<void> {
    const [change, typed] = [this.#change, this.#fields.values]
    const values = valuesOf(change, typed)
    this.#show(undefined)
    const shown = await planOf(change, values).then(
      (plan): Shown => ({ is: 'planned', change, values, plan, notice }),
      (error: Error): Shown => ({ is: 'told', mood: 'refused', text: error.message, notice }),
    )
    if (typed === this.#fields.values) this.#show(shown)
  }

  async #make(planned: Planned): Promise<void> {
    const [{ change, values, isOpen }, typed] = [planned, this.#fields.values]
    const given = Object.entries(this.#consent.values).filter(([, box]) => box !== '')
    const consent = Object.fromEntries(given.map(([name]) => [name, true]))
    this.#show({ is: 'told', mood: 'note', text: 'Recording …' })
    try {
      this.#show({ ...(await make(planned, consent)), newNode: change.newNode?.(values) })
    } catch (thrown) {
      const error = thrown as Error
      if (mayBeDone(error)) this.#show({ ...planned, isOpen: true, notice: unknownText(error) })
      else if (error instanceof ApiError && error.reason === 'plan-outdated' && typed === this.#fields.values)
        await this.#plan(isOpen ? OUTDATED_SINCE_TRY : OUTDATED)
      // The refusal of a repeat says nothing about the first attempt.
      else if (isOpen) this.#show({ ...planned, notice: unknownText(error) })
      else this.#show({ is: 'told', mood: 'refused', text: error.message })
    }
  }

  #show(shown: Shown): void {
    this.#shown = shown
    this.#consent.fill(NO_CONSENT)
    this.#changed()
  }
}

function commands(flags: Values, cluster: ClusterJson): Node[] {
  // A plan takes several names, and a node one.
  const names = new Set(`${flags.name}`.split(','))
  const steps = [...names].flatMap((name) => joinSteps({ ...flags, name }, cluster))
  return steps.flatMap(([words, command]) => [html('p', {}, words), html('p', { class: 'command' }, command)])
}

function isForEver({ kind }: Change): boolean {
  return kind === 'remove' || kind === 'replace'
}

/** Parses number fields. Invalid numbers are sent as text, so that the node reports the error. */
function valuesOf({ fields }: Change, form: Record<string, string>): Values {
  return Object.fromEntries(
    fields.map(({ name, kind }) => {
      const text = (form[name] ?? '').trim()
      const value =
        text === '' ? undefined : kind === 'number' && !Number.isNaN(Number(text)) ? Number(text) : text
      return [name, value]
    }),
  )
}

function moved({ movedPartitions, movedBytes }: PlanJson): string {
  if (movedPartitions === 0) return 'No partition moves.'
  const bytes = movedBytes === null ? '' : `, about ${bytesText(movedBytes)}`
  return `${count(movedPartitions, 'copy').replace(/copys$/, 'copies')} of partitions move${movedPartitions === 1 ? 's' : ''}${bytes}. They move in the background.`
}

function shares({ members }: PlanJson): Node {
  const most = Math.max(
    1,
    ...members.flatMap(({ before, after }) => [before?.partitions ?? 0, after?.partitions ?? 0]),
  )
  const cell = (share: ShareJson | null) =>
    html(
      'td',
      {},
      share === null ? '–' : `${share.partitions}`,
      html('progress', { max: most, value: share?.partitions ?? 0, 'aria-hidden': 'true' }),
    )
  return html(
    'table',
    { class: 'moves' },
    html('thead', {}, html('tr', {}, columnHead('Partitions of'), columnHead('now'), columnHead('then'))),
    html(
      'tbody',
      {},
      members.map(({ name, before, after }) =>
        html('tr', {}, html('th', { scope: 'row' }, name), cell(before), cell(after)),
      ),
    ),
  )
}
