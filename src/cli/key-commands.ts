/** The commands for keys and what they hold. */
import type { Command, Operand } from './commands.js'
import { path } from './path.js'

const BUCKET: Operand = { name: 'BUCKET' }
const KEY: Operand = { name: 'KEY' }
const PLACE: Operand = { name: 'FILE|DIR|-', check: path }

export const KEY_COMMANDS: readonly Command[] = [
  {
    name: 'get',
    alsoCalled: ['read', 'cat', 'fetch', 'show'],
    summary: 'Print the value of a key.',
    operands: [BUCKET, KEY],
    settings: ['versions', 'showContext', 'key64', 'r', 'timeout', 'json', 'url', 'config'],
    notes: [
      'The bytes go to standard output as they are. Exit code 1 where nothing is stored. A terminal also shows when the value expires; --json has it as expiresAt.',
      'Where a key has several siblings (values written concurrently), none is printed: --versions shows them all, with the context to write the merged value with.',
    ],
    examples: ['rotunda get carts alice', 'rotunda get carts alice --versions'],
    load: async () => (await import('./get.js')).get,
  },
  {
    name: 'explain',
    alsoCalled: ['where', 'locate', 'whereis'],
    summary: 'Show where a key lives, and what each node holds of it.',
    operands: [BUCKET, KEY],
    settings: ['timeout', 'json', 'url', 'config'],
    notes: [],
    examples: ['rotunda explain carts alice'],
    load: async () => (await import('./explain.js')).explain,
  },
  {
    name: 'put',
    alsoCalled: ['set', 'write', 'store', 'insert', 'add'],
    summary: 'Store a value.',
    operands: [BUCKET, KEY, { name: 'VALUE', optional: true }],
    settings: [
      'file',
      'key64',
      'replaceValue',
      'ttl',
      'context',
      'showContext',
      'contentType',
      'meta',
      'operation',
      'w',
      'timeout',
      'json',
      'url',
      'config',
    ],
    notes: [
      'Without VALUE and --file the value is read from standard input. A VALUE that begins with a hyphen goes after --.',
      'Without --context or --replace it replaces nothing that it might not have seen: it may become a sibling of what is there.',
    ],
    examples: [
      "rotunda put carts alice 'milk, eggs' --replace",
      'rotunda put codes alice 4711 --replace --ttl 30m',
      `echo '["milk"]' | rotunda put carts bob --content-type application/json`,
    ],
    load: async () => (await import('./put.js')).put,
  },
  {
    name: 'touch',
    alsoCalled: ['expire', 'extend', 'ttl'],
    summary: 'Extend the life of a value that expires.',
    operands: [BUCKET, KEY],
    settings: ['ttl', 'key64', 'w', 'timeout', 'json', 'url', 'config'],
    notes: [
      'The value lives at least --ttl from now. Exit code 1 where nothing is stored, or it has expired.',
      'To shorten a life, or to add or remove an expiry, put the value again.',
    ],
    examples: ['rotunda touch codes alice --ttl 2h'],
    load: async () => (await import('./touch.js')).touch,
  },
  {
    name: 'delete',
    alsoCalled: ['del', 'rm', 'unset', 'erase'],
    summary: 'Delete a key.',
    operands: [BUCKET, KEY],
    settings: ['key64', 'context', 'showContext', 'operation', 'w', 'timeout', 'json', 'url', 'config'],
    notes: ['Without --context it removes what a read at quorum sees now.'],
    examples: ['rotunda delete carts alice'],
    load: async () => (await import('./delete.js')).remove,
  },
  {
    name: 'clear',
    alsoCalled: ['flush', 'flushdb', 'truncate', 'empty'],
    summary: 'Delete all keys of a bucket, or those with a prefix.',
    operands: [BUCKET],
    settings: ['prefix', 'timeout', 'json', 'url', 'config'],
    notes: [
      'It does not ask, and only a backup brings the keys back: "rotunda list" with the same arguments shows what would go. The properties of the bucket stay.',
      'Keys that are written meanwhile may stay or go. Ctrl-C stops it, and the same command deletes the rest. --timeout holds for each step.',
    ],
    examples: ['rotunda clear cache', 'rotunda clear carts --prefix guest-'],
    load: async () => (await import('./clear.js')).clear,
  },
  {
    name: 'list',
    alsoCalled: ['ls', 'keys', 'scan', 'buckets'],
    summary: 'List the buckets, or the keys of one.',
    operands: [{ ...BUCKET, optional: true }],
    settings: ['prefix', 'conflicts', 'limit', 'key64', 'timeout', 'json', 'url', 'config'],
    notes: [
      'Without BUCKET: the buckets that hold keys and that your token may read. --prefix and --limit then concern their names.',
      'One key a line, in byte order. What cannot stand in a line is shown as --key64 and its bytes in base64url, as get, put and delete take it.',
      '--key64 shows all keys so. Keys that are written or deleted meanwhile may be in the list or not.',
    ],
    examples: ['rotunda list', 'rotunda list carts --prefix a --limit 10', 'rotunda list carts --conflicts'],
    load: async () => (await import('./list.js')).list,
  },
  {
    name: 'import',
    alsoCalled: ['upload'],
    summary: 'Store the lines of a file, or the files of a directory, as keys.',
    operands: [BUCKET, PLACE],
    settings: ['prefix', 'under', 'json', 'url', 'config'],
    notes: [
      'FILE, or - for standard input, has one JSON object a line: {"key": "alice", "value": "milk"}. A value that is no text is stored as JSON. There may be contentType, meta and expiresAt, and key64 and value64 for bytes in base64. gzip is unpacked.',
      'Of a directory each file is stored: its path from there on is the key, such as css/page.css.',
      'What is there under a key is replaced; other keys stay. Stopped, begin it again: what is stored twice is there once.',
      'Exit code 1 where something was not stored. What "rotunda backup" made is brought back by "rotunda restore".',
    ],
    examples: [
      `echo '{"key": "alice", "value": "milk"}' | rotunda import carts -`,
      'rotunda import carts carts.ndjson',
      'rotunda import site ./public',
    ],
    load: async () => (await import('./entries/import.js')).importEntries,
  },
  {
    name: 'export',
    alsoCalled: ['download'],
    summary: 'Write the keys of a bucket into a file, or as files.',
    operands: [BUCKET, PLACE],
    settings: ['prefix', 'json', 'url', 'config'],
    notes: [
      'FILE, or - for standard output, gets one JSON object a line, as "rotunda import" takes it; packed where its name ends with .gz. Siblings and expiry times are all there.',
      'DIR, one that is there or a name that ends with /, gets a file for each key, with the value alone. Files of the same names are replaced. Exit code 1 where a key cannot be the name of a file, or has siblings.',
      'This is no backup: deletions and contexts are not in it, nor is it of one moment. "rotunda backup" keeps all of a cluster.',
    ],
    examples: [
      'rotunda export carts carts.ndjson',
      'rotunda export carts - --prefix a',
      'rotunda export site ./public/',
    ],
    load: async () => (await import('./entries/export.js')).exportEntries,
  },
  {
    name: 'bench',
    alsoCalled: ['benchmark', 'load-test', 'perf'],
    summary: 'Load a running cluster, and show how fast it answers.',
    operands: [],
    settings: [
      ...(['seconds', 'inFlight', 'rate', 'reads', 'keys', 'benchValueBytes'] as const),
      ...(['json', 'url', 'config'] as const),
    ],
    notes: [
      'It writes into a bucket of its own, rotunda-bench, and deletes its keys at the end, also after Ctrl-C; what a killed one has left, the next one deletes. Clients of the cluster feel it meanwhile.',
      'Writes replace what is there. Latencies are those of the client library, repeated tries included. Exit code 1 where requests failed.',
    ],
    examples: ['rotunda bench', 'rotunda bench --rate 1000 --reads 90 --seconds 60'],
    load: async () => (await import('./bench/bench.js')).bench,
  },
]
