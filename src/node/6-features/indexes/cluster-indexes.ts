/** Creates and drops indexes, and asks all processes how far they have built them. */

import { limits } from '../../../common/limits.js'
import type { IndexBuildJson, IndexJson } from '../../../common/status/cluster-json.js'
import { keyHash } from '../../../kernel/index.js'
import type { Clock } from '../../../ports/clock.js'
import {
  CREATED,
  CREATED_GROUPED,
  CREATED_TUPLES,
  DROPPED,
  definitionOf,
  hasSeveralFields,
  type IndexDefinition,
  indexName,
  isCreated,
} from '../../../protocol/indexes/definitions.js'
import { hasMajorities } from '../../../protocol/membership/majorities.js'
import type { Membership } from '../../../protocol/membership/membership.js'
import { factsOf, presentMembers } from '../../../protocol/membership/state.js'
import { digest64, digestText } from '../../../protocol/membership/table.js'
import type { IndexReport } from '../../../wire/space.js'
import { WIRE_NEEDED } from '../../../wire/versions.js'
import type { IndexChange, IndexesListed, IndexesRequest, Recorded } from '../../1-base/api/administration.js'
import type { Condition } from '../../1-base/api/cluster-view.js'
import type { Failure } from '../../1-base/api/requests.js'
import type { VersionNegotiation } from '../../2-local/peers/version-negotiation.js'
import type { RegisterService } from '../../3-cluster/membership/register-service.js'
import { REPORT, type Reported, type SpaceReports } from '../space/space-reports.js'
import type { IndexBuilder } from './index-builder.js'

export interface ClusterIndexesDeps {
  readonly clock: Clock
  readonly membership: Membership
  readonly peers: { isUp(id: string): boolean }
  readonly register: Pick<RegisterService, 'set' | 'onChange'>
  readonly versions: Pick<VersionNegotiation, 'inUse'>
  readonly builder: Pick<IndexBuilder, 'define'>
  readonly reports: Pick<SpaceReports, 'ask'>
}

const OLD_MEMBER: Failure = {
  status: 'error',
  code: 'BAD_PARAM',
  message:
    'An index of several fields can be created only once all members run 0.12.0 or later. Nothing was changed.',
}

export class ClusterIndexes {
  /** As this node knows them. Undefined until it has read its record. */
  definitions: readonly IndexDefinition[] | undefined
  /** Of the definitions. It tells a viewer when to list them again. */
  digest = ''
  readonly #deps: ClusterIndexesDeps

  constructor(deps: ClusterIndexesDeps) {
    this.#deps = deps
    deps.register.onChange = (register) => {
      const names = register.filter(isCreated).map(({ name }) => name)
      this.definitions = names.map(definitionOf)
      this.digest = digestText(digest64(Buffer.from(JSON.stringify(names))))
      deps.builder.define(names, register.length > 0)
    }
  }

  /** A repeat is recorded too: it must win over a change that this node has not heard of yet. */
  change(change: IndexChange, done: (outcome: Recorded | Failure) => void): void {
    const { register } = this.#deps
    const { bucket, grouped, kind, deadlineMs } = change
    const defined = this.#definitionsOf(bucket)
    const exists = defined.map(indexName).includes(indexName(change))
    const created = hasSeveralFields(change) ? CREATED_TUPLES : grouped ? CREATED_GROUPED : CREATED
    if (kind === 'create' && !exists) {
      if (created === CREATED_TUPLES && this.#deps.versions.inUse.wire < WIRE_NEEDED.severalFields)
        return done(OLD_MEMBER)
      if (defined.length >= limits.bucketIndexes) return done(tooMany('bucket', limits.bucketIndexes))
      if ((this.definitions?.length ?? 0) >= limits.indexes) return done(tooMany('cluster', limits.indexes))
    }
    register.set(indexName(change), kind === 'create' ? created : DROPPED, deadlineMs, done)
  }

  list({ bucket, deadlineMs }: IndexesRequest, done: (outcome: IndexesListed | Failure) => void): void {
    const { clock, membership, peers, reports } = this.#deps
    if (this.definitions === undefined) return done({ status: 'error', code: 'NOT_READY' })
    const defined = this.#definitionsOf(bucket)
    const up = presentMembers(membership.state).flatMap(({ id }) =>
      id === membership.self || peers.isUp(id) ? id : [],
    )
    reports.ask(defined.length > 0 ? up : [], REPORT, (clock.monotonicMs() + deadlineMs) / 2, (answers) =>
      done({ status: 'ok', indexes: defined.map((one) => this.#stateOf(one, answers)) }),
    )
  }

  /** `answers` are those of the processes that are up. */
  #stateOf(definition: IndexDefinition, answers: ReadonlyMap<string, Reported>): IndexJson {
    const { state, ring } = this.#deps.membership
    const { field, grouped } = definition
    const named = { field, ...(grouped && { grouped }) }
    const isBuilt = (id: string) => reportOn(definition, answers.get(id))?.isBuilt === true
    const building = [...answers]
      .filter(([id]) => !isBuilt(id))
      .map(([id, answer]) => ({
        member: factsOf(state, id)?.name ?? id,
        ...progressOf(definition, answer),
      }))
      .sort((one, other) => (one.member < other.member ? -1 : 1))
    if (building.length === 0) return { ...named, ready: true }
    const queriesWork = hasMajorities(ring, (id) => isBuilt(id) && !factsOf(state, id)?.incomplete)
    return { ...named, ready: false, queriesWork, building }
  }

  /** By field. A plain index comes before the grouped one. */
  #definitionsOf(bucket: Uint8Array): IndexDefinition[] {
    const order = ({ field, grouped }: IndexDefinition) => (grouped ? `${field}\0` : field)
    return (this.definitions ?? [])
      .filter((one) => Buffer.compare(one.bucket, bucket) === 0)
      .sort((one, other) => (order(one) < order(other) ? -1 : 1))
  }
}

function reportOn(definition: IndexDefinition, answer: Reported | undefined): IndexReport | undefined {
  const name = indexName(definition)
  return typeof answer === 'object' ? answer.indexes.find((one) => one.name === name) : undefined
}

function progressOf(definition: IndexDefinition, answer: Reported): IndexBuildJson {
  const report = reportOn(definition, answer)
  if (report !== undefined) return buildJson(report)
  return {
    done: 0,
    secondsLeft: null,
    problem: typeof answer === 'string' ? answer : 'has not heard of the index yet',
  }
}

/** For the condition of this process. */
export function unbuiltIndexes(reports: readonly IndexReport[]): Condition['unbuiltIndexes'] {
  return reports.flatMap((report) => {
    if (report.isBuilt) return []
    const { bucket, field, grouped = false } = definitionOf(report.name)
    const { done, secondsLeft, problem } = buildJson(report)
    const id = keyHash(bucket, Buffer.from(field)).toString(16)
    return {
      id: grouped ? `${id}g` : id,
      field,
      grouped,
      done,
      secondsLeft: secondsLeft ?? undefined,
      problem: problem ?? undefined,
    }
  })
}

function buildJson({ done, secondsLeft, waitsFor }: IndexReport): IndexBuildJson {
  return {
    done,
    secondsLeft: secondsLeft < 0 ? null : secondsLeft,
    problem: waitsFor ? `waits for ${waitsFor}` : null,
  }
}

function tooMany(place: string, limit: number): Failure {
  const message = `A ${place} has at most ${limit} indexes: drop one first. Nothing was changed.`
  return { status: 'error', code: 'BAD_PARAM', message, numbers: { limit } }
}
