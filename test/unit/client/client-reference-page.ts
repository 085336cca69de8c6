/** docs/reference/client.md, made from the client's types. A test keeps the file equal to this. */
import type { ClientDeclarations, Declaration, Member } from './client-declarations.js'

const HEAD = `# Client reference

<!-- Made from the types in src/client by test/unit/client/client-reference.test.ts. To write it anew: npm run build && UPDATE_DOCS=1 npx ava dist/test/unit/client/client-reference.test.js -->

Every function, method, option and result of \`rotunda-client\`. This page is generated from the package's types. To learn how to install and use the client, read [JavaScript client](../develop/client.md) first.

A \`?\` marks a parameter or field that may be left out. Under each signature are links to its options and results.`

/** The objects whose methods get a section each: the type, the variable in headings, and how to get one. */
const OBJECTS = [
  ['Client', 'db', '`connect` and `open` return a client.'],
  ['Bucket', 'bucket', '`db.bucket(name)` returns a bucket of [plain keys](../develop/client.md#buckets).'],
  [
    'Documents',
    'documents',
    '`db.documents(name)` returns a bucket of [documents](../develop/documents.md). It has all methods of a [`Bucket`](#bucket), and `change`.',
  ],
  [
    'AtomicBucket',
    'atomic',
    '`db.atomic(name)` returns a bucket of [atomic keys](../develop/atomic-keys.md).',
  ],
  ['Transaction', 'tx', 'The function of `db.transaction` gets a [transaction](../develop/transactions.md).'],
  [
    'Index',
    'index',
    '`bucket.index(field)` returns an [index](../develop/indexes.md). Keys come by term, then by key. Each comes once, at its first term that matches.',
  ],
] as const

/** Types that only steer the compiler. They get no section. */
const COMPILER_ONLY = [
  'NameIfNotJson',
  'JsonHasNoSuchValue',
  'NotJson',
  'AnyFields',
  'Declared',
  'Primitive',
  'Mixed',
  'SchemaResult',
  'Indexable',
  'Scalars',
  'TermsOf',
  'Heads',
]

/** Their members are described once. A type that inherits them only names them. */
const SHARED = ['ClientOptions', 'RangeOptions', 'CallOptions', 'Marked']

/** Descriptions of members that have no doc comment. */
const NOTES: Readonly<Record<string, string>> = {
  'CallOptions.timeoutMs': "The time limit of this call. Default: the client's `timeoutMs`.",
  'CallOptions.signal': 'Aborts the call. A write that was already sent may still happen.',
  'ClientOptions.w': 'Like `r`, for writes.',
  'ClientOptions.onEvent': 'Called for connections, changes of the cluster, retries and failed listeners.',
  'Client.[Symbol.asyncDispose]': 'Calls `close()` at the end of an `await using` block.',
  'PlainBucket.get':
    'Reads a key. If it has siblings, the result is their merge; without a `merge` the call rejects with SiblingsError.',
  'ClientTls.key': 'The private key of `cert`.',
  'ListError.key': 'The key of that entry. It is bytes if it is not text.',
  'Version.meta': 'The `Rotunda-Meta-*` headers that were stored with it.',
  'Written.context': 'Pass this to the next write of the key to replace this one.',
  'RotundaError.code': 'Identifies the error. See [errors](../develop/errors.md#errors).',
  'RotundaError.isRetryable': 'True if the same call may succeed later.',
  'RotundaError.isIndeterminate': 'True if a write, or a part of it, may have happened.',
  'RotundaError.attempts': 'The nodes that were asked, and why each attempt failed.',
  'RotundaError.numbers': 'Numbers that the node sent with the error, such as `needed` and `got`.',
  'SiblingsError.versions': 'The siblings.',
  'SiblingsError.context': 'Pass this to `put` to replace them.',
}

const WIDTH = 110

const anchorOf = (heading: string): string => heading.toLowerCase().replace(/[^\w-]/g, '')
const link = (heading: string, text = heading): string => `[\`${text}\`](#${anchorOf(heading)})`
const fenced = (code: string): string => `\`\`\`ts\n${code}\n\`\`\``
const described = ({ owner, name, comment }: Member): string => comment || (NOTES[`${owner}.${name}`] ?? '')
const byName = (a: Declaration, b: Declaration): number => (a.name < b.name ? -1 : 1)
const withoutComments = (code: string): string => code.replace(/\/\*\*.*?\*\//gs, '')
const paragraphs = (...parts: string[]): string => parts.filter(Boolean).join('\n\n')

function oneLine(code: string): string {
  return withoutComments(code)
    .replace(/\s+/g, ' ')
    .replace(/; }/g, ' }')
    .replace(/\breadonly (?=[\w']+\??:)/g, '')
}

/** On one line if it fits, else with a line for each parameter. */
function signature(text: string): string {
  const line = oneLine(text)
  if (line.length <= WIDTH) return line
  let [depth, isInParameters, broken] = [0, false, '']
  for (const [token] of line.matchAll(/=>|, |./g)) {
    if (')>}]'.includes(token)) depth -= 1
    if (depth === 0 && token === '(' && !broken.includes('\n')) {
      broken += '(\n  '
      isInParameters = true
    } else if (isInParameters && depth === 0) {
      broken += ',\n)'
      isInParameters = false
    } else broken += isInParameters && depth === 1 && token === ', ' ? ',\n  ' : token
    if ('(<{['.includes(token)) depth += 1
  }
  return broken
}

/** On one line if it fits. A union with comments gets a line for each of its cases. */
function alias(text: string): string {
  if (!text.includes('/**') && oneLine(text).length <= WIDTH) return oneLine(text)
  if (!/\*\/\s*\|/.test(text)) return text.replace(/ {4}/g, '  ')
  const [head, cases] = text.split(/ = (.*)/s) as [string, string]
  const parts = `| ${cases}`.split(/(\/\*\*.*?\*\/)|(?<=})\s(?=\| {)/s).filter((part) => part?.trim())
  const lines = parts.map((part) => (part.startsWith('/**') ? part : oneLine(part).trim()))
  return [`${head} =`, ...lines].join('\n  ')
}

function fieldRow(member: Member): string {
  const type = oneLine(member.texts[0]!).replace(/^[\w'~]+\??(: )?/, '')
  const cells = [
    `\`${member.name}${member.isOptional ? '?' : ''}\``,
    `\`${member.isOptional ? type.replace(/ \| undefined$/, '') : type}\``,
    described(member),
  ]
  return `| ${cells.map((cell) => cell.replaceAll('|', '\\|')).join(' | ')} |`
}

function inheritedFrom(owners: readonly string[], members: readonly Member[]): string {
  const links = members
    .filter(({ owner }) => owners.includes(owner))
    .map(({ owner, name }) => link(owner, name))
  return links.length === 0 ? '' : `Also: ${links.join(', ')}.`
}

class ReferencePage {
  readonly #exported: readonly Declaration[]
  readonly #others: readonly Declaration[]
  /** The types that get a section. Writing a section adds those that it names. */
  readonly #types: Set<Declaration>

  constructor({ exported, others }: ClientDeclarations) {
    this.#exported = exported
    this.#others = others
    this.#types = new Set(exported.filter(({ kind }) => kind !== 'function'))
  }

  text(): string {
    const functions = this.#exported.filter(({ kind }) => kind === 'function').sort(byName)
    const contents = [`| [Functions](#functions) | ${functions.map(({ name }) => link(name)).join(', ')} |`]
    const calls = ['## Functions', ...functions.map((one) => this.#call(one.name, one, one.comment))]
    for (const [type, variable, introduction] of OBJECTS) {
      const methods = this.#methodsOf(type)
      const links = methods.map(({ name }) => link(`${variable}.${name}`, name))
      contents.push(`| [${type}](#${anchorOf(type)}) | ${links.join(', ')} |`)
      calls.push(`## ${type}`, introduction, type === 'Documents' ? this.#named(type)!.comment : '')
      calls.push(...methods.map((one) => this.#call(`${variable}.${one.name}`, one, described(one))))
    }
    const sections = new Map<Declaration, string>()
    for (const type of this.#types)
      if (!OBJECTS.some(([name]) => name === type.name)) sections.set(type, this.#type(type))
    const groups = new Map<string, Declaration[]>([
      ['Options', []],
      ['Errors', []],
      ['Results and other types', []],
    ])
    for (const type of [...sections.keys()].sort(byName)) {
      const isError = /Error(Code)?$/.test(type.name) && type.name !== 'WatchError'
      groups
        .get(isError ? 'Errors' : /Options$/.test(type.name) ? 'Options' : 'Results and other types')!
        .push(type)
    }
    for (const [title, types] of groups) {
      const anchor = anchorOf(title.replaceAll(' ', '-'))
      contents.push(`| [${title}](#${anchor}) | ${types.map(({ name }) => link(name)).join(', ')} |`)
      calls.push(`## ${title}`, ...types.map((type) => sections.get(type)!))
    }
    return `${paragraphs(HEAD, ['| section | has |', '| --- | --- |', ...contents].join('\n'), ...calls)}\n`
  }

  #named(name: string): Declaration | undefined {
    return [...this.#exported, ...this.#others].find((one) => one.name === name && one.kind !== 'function')
  }

  /** Leaves out what a client has only for its buckets, and what documents share with plain keys. */
  #methodsOf(type: string): Member[] {
    const namesOf = (other: string) => this.#named(other)!.members.map(({ name }) => name)
    const hidden = { Client: [...namesOf('Caller'), 'tell'], Documents: namesOf('Bucket') }[type] ?? []
    return this.#named(type)!.members.filter(({ name }) => !hidden.includes(name))
  }

  #call(heading: string, { texts }: Declaration, description: string): string {
    if (description === '') throw new Error(`${heading} needs a doc comment`)
    return paragraphs(
      `### \`${heading}\``,
      fenced(texts.map(signature).join('\n')),
      description,
      this.#links(texts),
    )
  }

  #type({ name, kind, texts, comment, members }: Declaration): string {
    const heading = `### \`${name}\``
    if (kind === 'alias')
      return paragraphs(heading, comment, fenced(alias(texts[0]!)), this.#links(texts, name))
    const base = /^class \S+(?: = \w+>)? extends (\w+Error)/.exec(texts[0]!)?.[1]
    const shared = SHARED.filter((owner) => owner !== name)
    const shown = members.filter((one) => ![base, ...shared].includes(one.owner) && one.name !== 'name')
    const foreign = /^[^{]* extends (ReadonlyMap<.*?>|AsyncIterableIterator<.*?>|Error\b)/.exec(
      texts[0]!,
    )?.[1]
    return paragraphs(
      heading,
      comment,
      base || foreign ? `It also has the members of ${base ? link(base) : `\`${foreign}\``}.` : '',
      ['| member | type | meaning |', '| --- | --- | --- |', ...shown.map(fieldRow)].join('\n'),
      inheritedFrom(shared, members),
      this.#links(
        shown.flatMap((member) => member.texts),
        name,
      ),
    )
  }

  /** Links to the types that this code names, each of which gets a section. */
  #links(texts: readonly string[], own?: string): string {
    const names = new Set(withoutComments(texts.join(' ')).match(/\b[A-Z]\w+/g))
    // Here `Key` is a type parameter, and not the type of that name.
    if (texts.some((text) => text.includes('Key = string>')) || own === 'WatchOptions') names.delete('Key')
    const types = [...names]
      .filter((name) => name !== own && !COMPILER_ONLY.includes(name))
      .flatMap((name) => this.#named(name) ?? [])
    for (const type of types) this.#types.add(type)
    return types.length === 0 ? '' : `Types: ${types.map(({ name }) => link(name)).join(', ')}.`
  }
}

/** The whole page. */
export function clientReferencePage(declarations: ClientDeclarations): string {
  return new ReferencePage(declarations).text()
}
