/** Makes a failing plan shorter. */
import type { Violation } from '../check/violation.js'
import type { Plan } from './plan.js'

/** Drops each feature and each step without which the plan breaks the same promise. */
export function shrink(failing: Plan, play: (plan: Plan) => readonly Violation[]): Plan {
  // The sentence without its numbers tells two faults of one promise apart.
  const kindOf = (plan: Plan) => play(plan)[0]?.sentence.replace(/\d+/g, '').slice(0, 40)
  const kind = kindOf(failing)
  let plan = failing
  const attempt = (shorter: Plan) => {
    if (kind !== undefined && kindOf(shorter) === kind) plan = shorter
  }
  for (const name of failing.features)
    attempt({ ...plan, features: plan.features.filter((other) => other !== name) })
  for (let at = plan.steps.length - 1; at >= 0; at--) attempt(withoutStep(plan, at))
  return plan
}

/** The outages that span the step still end before the same later one. */
function withoutStep(plan: Plan, dropped: number): Plan {
  const steps = plan.steps.flatMap((step, at) => {
    if (at === dropped) return []
    return at < dropped && at + step.lasts >= dropped ? { ...step, lasts: step.lasts - 1 } : step
  })
  return { ...plan, steps }
}
