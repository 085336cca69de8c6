/**
 * Makes a shared library keep to its own functions.
 *
 * The dynamic linker lets a library use the first symbol of a name that it finds in the process, which may be the executable's instead of the
 * library's own. Two copies of one C++ template from different compilers are then mixed, and the process aborts. A symbol that is marked as hidden in
 * the library's table is bound within the library: glibc does so since 2.27, older than any that Node.js runs on.
 */

const SECTION_BYTES = 64
const SYMBOL_BYTES = 24
const DYNAMIC_SYMBOLS = 11
const GNU_HASH = 0x6ffffff6
const HIDDEN = 2

/** Symbols that Node.js or the linker look up, and that must stay visible. */
const LOOKED_UP = /^(napi|node_|_init$|_fini$)/

/**
 * Copies a 64-bit little-endian ELF library and hides its symbols, except LOOKED_UP. Returns undefined for any other
 * or damaged file.
 */
export function withHiddenSymbols(library) {
  try {
    const copy = Buffer.from(library)
    const symbols = dynamicSymbols(copy)
    for (const { at, name } of symbols) {
      if (!LOOKED_UP.test(name)) copy[at + 5] = (copy[at + 5] & ~3) | HIDDEN
    }
    return symbols.length > 0 ? copy : undefined
  } catch (error) {
    if (error instanceof RangeError) return undefined // It points outside of itself.
    throw error
  }
}

/** The function that Node.js looks up in an addon, and the name that it has in RocksDB's stock binding. */
const ENTRY_POINT = 'napi_register_module_v1'
const STOCK_ENTRY_POINT = '_Z21napi_macros_init_wrapP10napi_env__P12napi_value__'

/** True for RocksDB's stock binding, until `exportEntryPoint` has changed it. */
export function lacksEntryPoint(library) {
  return dynamicSymbols(library).some(({ name }) => name === STOCK_ENTRY_POINT)
}

/**
 * Renames the stock binding's init function, in place, to the name that Node.js looks up. The library's symbols must be hidden already.
 *
 * The stock binding registers itself only when it is mapped into the process, and Node.js forgets that when the last thread that used it ends. The loader
 * keeps it mapped (native/load.cjs), so a later worker thread would fail with "Module did not self-register".
 */
export function exportEntryPoint(library) {
  const symbol = dynamicSymbols(library).find(({ name }) => name === STOCK_ENTRY_POINT)
  if (symbol === undefined) return
  library.write(`${ENTRY_POINT}\0`, symbol.nameAt, 'latin1')
  library[symbol.at + 5] &= ~3

  // The linker finds names by a hash table: a head, a Bloom filter, buckets, and a hash for each symbol, whose lowest bit ends a chain.
  const { offset } = sectionsOf(library).find(({ type }) => type === GNU_HASH)
  const [buckets, firstSymbol, filterWords] = [0, 4, 8].map((at) => library.readUInt32LE(offset + at))
  const bucketsAt = offset + 16 + filterWords * 8
  const hash = Buffer.from(ENTRY_POINT).reduce((sum, byte) => (sum * 33 + byte) >>> 0, 5381)
  library.fill(0xff, offset + 16, bucketsAt)
  // This cuts other symbols off their chains. They are hidden, and never looked up.
  library.writeUInt32LE(symbol.index, bucketsAt + (hash % buckets) * 4)
  library.writeInt32LE(hash | 1, bucketsAt + (buckets + symbol.index - firstSymbol) * 4)
}

/** The visible symbols that the library defines, with their positions in the file. */
function dynamicSymbols(elf) {
  if (elf.subarray(0, 6).toString('latin1') !== '\x7fELF\x02\x01') return []
  const sections = sectionsOf(elf)
  const table = sections.find(({ type }) => type === DYNAMIC_SYMBOLS)
  const names = sections[table?.link]
  if (names === undefined) return []
  const found = []
  for (let at = table.offset; at + SYMBOL_BYTES <= table.offset + table.size; at += SYMBOL_BYTES) {
    const isLocal = elf.readUInt8(at + 4) >> 4 === 0
    const isDefined = elf.readUInt16LE(at + 6) !== 0
    if (!isDefined || isLocal) continue
    const nameAt = names.offset + elf.readUInt32LE(at)
    found.push({ at, index: (at - table.offset) / SYMBOL_BYTES, nameAt, name: textAt(elf, nameAt) })
  }
  return found
}

function sectionsOf(elf) {
  const start = Number(elf.readBigUInt64LE(0x28))
  return Array.from({ length: elf.readUInt16LE(0x3c) }, (_, index) => {
    const at = start + index * SECTION_BYTES
    return {
      type: elf.readUInt32LE(at + 4),
      offset: Number(elf.readBigUInt64LE(at + 0x18)),
      size: Number(elf.readBigUInt64LE(at + 0x20)),
      link: elf.readUInt32LE(at + 0x28),
    }
  })
}

function textAt(elf, start) {
  return elf.toString('latin1', start, elf.indexOf(0, start))
}
