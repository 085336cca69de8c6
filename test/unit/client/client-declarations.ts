/** What `rotunda-client` declares, read from the built .d.ts files by the TypeScript compiler. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { Node } from 'typescript/ast'
import { API, type Checker, type Symbol as Declared, SymbolFlags } from 'typescript/sync'
import { ROOT } from '../../house/repository.js'

export interface Declaration {
  readonly name: string
  readonly kind: 'function' | 'object' | 'alias' | 'field'
  /** Its doc comment on one line, or empty. */
  readonly comment: string
  /** The public members of an interface or a class, including the inherited ones. */
  readonly members: readonly Declaration[]
}

export interface ClientDeclarations {
  readonly exported: readonly Declaration[]
  /** The types of the same files that the package does not export. */
  readonly others: readonly Declaration[]
}

const CLIENT = join(ROOT, 'dist/src/client').replaceAll('\\', '/')
const isOfClient = (path: string): boolean => path.toLowerCase().startsWith(CLIENT.toLowerCase())
const nameOf = (node: Node): Node | undefined => (node as Node & { name?: Node }).name

export function clientDeclarations(): ClientDeclarations {
  const folder = mkdtempSync(join(tmpdir(), 'rotunda-declarations-'))
  const config = join(folder, 'tsconfig.json')
  const entry = `${CLIENT}/node.d.ts`
  const compilerOptions = { strict: true, module: 'nodenext', lib: ['es2023'], types: [] }
  writeFileSync(config, JSON.stringify({ compilerOptions, files: [entry] }))
  const api = new API({ cwd: folder })
  try {
    const { checker, program } = api.createSnapshot({ openProjects: [config] }).getProjects()[0]!
    const exported = checker
      .getExportsOfModule(checker.getSymbolAtLocation(program.getSourceFile(entry)!)!)
      .map((symbol) => (symbol.flags & SymbolFlags.Alias ? checker.getAliasedSymbol(symbol) : symbol))
    const others = program
      .getSourceFileNames()
      .filter(isOfClient)
      .sort()
      .flatMap((file) => [...program.getSourceFile(file)!.statements])
      .flatMap((statement) => nameOf(statement) ?? [])
      .flatMap((name) => checker.getSymbolAtLocation(name) ?? [])
      .filter((symbol) => symbol.flags & (SymbolFlags.Interface | SymbolFlags.TypeAlias))
      .filter(({ name }) => !exported.some((one) => one.name === name))
    const read = (symbols: Declared[]) => symbols.map((symbol) => declarationOf(checker, symbol))
    return { exported: read(exported), others: read(others) }
  } finally {
    api.close()
    rmSync(folder, { recursive: true, force: true, maxRetries: 5 })
  }
}

function declarationOf(checker: Checker, symbol: Declared): Declaration {
  const nodes = symbol.declarations.map((handle) => handle.resolve()!)
  const kind = kindOf(symbol)
  const comment = nodes[0]!.jsDoc?.at(-1)?.getText() ?? ''
  return {
    name: nameOf(nodes[0]!)!.getText(),
    kind,
    comment: comment
      .replace(/^\/\*\*|\*\/$|^\s*\*(?!\/)/gm, '')
      .replace(/\s+/g, ' ')
      .trim(),
    members: kind === 'object' ? membersOf(checker, symbol) : [],
  }
}

function kindOf({ flags }: Declared): Declaration['kind'] {
  if (flags & (SymbolFlags.Function | SymbolFlags.Method)) return 'function'
  if (flags & (SymbolFlags.Interface | SymbolFlags.Class)) return 'object'
  return flags & (SymbolFlags.TypeAlias | SymbolFlags.Variable) ? 'alias' : 'field'
}

function membersOf(checker: Checker, symbol: Declared): Declaration[] {
  return checker.getPropertiesOfType(checker.getDeclaredTypeOfSymbol(symbol)).flatMap((property) => {
    const [handle] = property.declarations
    if (handle === undefined || !isOfClient(handle.path)) return []
    const node = handle.resolve()!
    if (/^(protected |private |#)/.test(node.getText())) return []
    // `Pick` turns a method into a property, so ask the declaration what it is.
    return declarationOf(checker, checker.getSymbolAtLocation(nameOf(node)!) ?? property)
  })
}
