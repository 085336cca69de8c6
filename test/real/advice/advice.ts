/** A finding of the doctor, whose commands a test takes out of its text and runs. */
import type { ExecutionContext } from 'ava'
import type { Finding } from '../../../src/diagnostics/finding.js'
import type { Ended } from '../../support/processes/run.js'

export interface Operator {
  readonly t: ExecutionContext
  /** Runs the real command, with the cluster's address, its CA and an admin token in the environment. */
  rotunda(words: readonly string[], env?: Readonly<Record<string, string>>): Promise<Ended>
  /** Waits until the doctor's findings satisfy `holds`, and returns them. */
  untilFindings(what: string, holds: (findings: readonly Finding[]) => boolean): Promise<readonly Finding[]>
}

/** Values for the capital words of a command. */
type Blanks = Readonly<Record<string, string>>

export class Advice {
  readonly #operator: Operator
  readonly #problem: RegExp
  readonly finding: Finding

  constructor(operator: Operator, problem: RegExp, finding: Finding) {
    this.#operator = operator
    this.#problem = problem
    this.finding = finding
  }

  /** Waits until the doctor finds this problem. */
  static async on(operator: Operator, problem: RegExp): Promise<Advice> {
    const isIt = (finding: Finding) => problem.test(finding.problem)
    const findings = await operator.untilFindings(`the doctor finds ${problem}`, (all) => all.some(isIt))
    return new Advice(operator, problem, findings.find(isIt)!)
  }

  /**
   * The words of the command that begins in `place`, without the program. complete.test.ts looks for the calls of `words`
   * and `run`, so `place` must be a literal, and occur in one line of the sources. It may end with a variable of that line, in braces.
   */
  words(place: string, blanks: Blanks = {}): string[] {
    const text = `${this.finding.problem}. ${this.finding.remedy}`
    const at = text.indexOf(place.split('{')[0]!)
    if (at === -1) throw new Error(`"${place}" is not in: ${text}`)
    const [command] = text.slice(at + place.search(/rotunda|ulimit/)).split(/"|[,.:] | \(/)
    return command!
      .split(' ')
      .slice(1)
      .map((word) => {
        const blank = /^[A-Z:]+$/.test(word) ? blanks[word] : word
        if (blank === undefined) throw new Error(`${word} needs a value: ${command}`)
        return blank
      })
  }

  /** Runs that command, which must end with `code`. Returns what it has printed. */
  async run(place: string, blanks: Blanks = {}, { code = 0, env = {} } = {}): Promise<string> {
    const words = this.words(place, blanks)
    const ended = await this.#operator.rotunda(words, env)
    const said = `${ended.stdout}${ended.stderr}`
    this.#operator.t.is(ended.code, code, `rotunda ${words.join(' ')}\n${said}`)
    return said
  }

  /** Waits until the finding has ended. `atOnce` is for findings that would also fade by themselves. */
  async ends({ atOnce = false } = {}): Promise<void> {
    const left = (all: readonly Finding[]) => all.filter(({ problem }) => this.#problem.test(problem))
    const isOver = (all: readonly Finding[]) => atOnce || left(all).length === 0
    this.#operator.t.deepEqual(
      left(await this.#operator.untilFindings(`the end of ${this.#problem}`, isOver)),
      [],
    )
  }
}
