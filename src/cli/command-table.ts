/**
 * All commands with their operands, settings and help. A command's code is imported only when it runs, which keeps
 * startup fast.
 */

import { PACES } from '../common/status/terms.js'
import { HOST_SETTINGS, SHARED_NODE_SETTINGS, START_SETTINGS } from '../config/node-settings.js'
import { cleanText, label, oneOf, path } from '../config/parsers.js'
import type { Invocation, SettingKey } from '../config/settings.js'

const BUCKET: Operand = { name: 'BUCKET' }
const KEY: Operand = { name: 'KEY' }
const PLACE: Operand = { name: 'FILE|DIR|-', check: path }
const QUERY = ['index', 'grouped', 'equals', 'oneOf', 'fromTerm', 'below', 'startsWith'] as const

export const KEY_COMMANDS: readonly Command[] = [
  {
    name: 'get',
    synonyms: ['read', 'cat', 'fetch', 'show'],
    summary: 'Print the value of a key.',
    operands: [BUCKET, KEY],
    settings: ['versions', 'showContext', 'key64', 'r', 'timeout', 'json', 'url', 'config'],
    notes: [
      'The bytes go to standard output as they are. Exit code 1 if nothing is stored. A terminal also shows when the value expires; --json has it as expiresAt.',
      'If a key has several siblings (values written concurrently), none is printed: --versions shows them all, with the context to write the merged value with.',
    ],
    examples: ['rotunda get carts alice', 'rotunda get carts alice --versions'],
    load: async () => (await import('./commands/get.js')).get,
  },
  {
    name: 'explain',
    synonyms: ['where', 'locate', 'whereis'],
    summary: 'Show where a key lives, and what each node holds of it.',
    operands: [BUCKET, KEY],
    settings: ['atomic', 'timeout', 'json', 'url', 'config'],
    notes: [],
    examples: ['rotunda explain carts alice'],
    load: async () => (await import('./commands/explain.js')).explain,
  },
  {
    name: 'put',
    synonyms: ['set', 'write', 'store', 'insert', 'add'],
    summary: 'Store a value.',
    operands: [BUCKET, KEY, { name: 'VALUE', optional: true }],
    settings: [
      'file',
      'key64',
      'replaceValue',
      'plain',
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
    flagsOnly: ['plain'],
    notes: [
      'Without VALUE and --file the value is read from standard input. A VALUE that begins with a hyphen goes after --.',
      'Without --context it replaces the versions that a quorum read sees now, also with --w one. --replace=false needs no such read.',
    ],
    examples: [
      "rotunda put carts alice 'milk, eggs'",
      'rotunda put codes alice 4711 --ttl 30m',
      `echo '["milk"]' | rotunda put carts bob --content-type application/json`,
    ],
    load: async () => (await import('./commands/put.js')).put,
  },
  {
    name: 'change',
    synonyms: ['patch', 'update', 'increment', 'incr'],
    summary: 'Change a JSON document in place: count, add, remove, set, replace.',
    operands: [BUCKET, KEY, { name: 'CHANGE', optional: true }],
    settings: [
      'file',
      'key64',
      'ttl',
      'noCreate',
      'plain',
      'operation',
      'w',
      'timeout',
      'json',
      'url',
      'config',
    ],
    flagsOnly: ['plain'],
    notes: [
      'CHANGE is JSON with the operators set (null removes a field), increment, add and remove. Each mirrors the document. replace gives fields exactly their values, and replaceAll the whole document. Without CHANGE and --file it is read from standard input.',
      'A first change creates the document, unless --no-create is given. Concurrent changes all take effect. The document keeps its expiry unless --ttl is given.',
      'To repeat a change whose outcome is unknown, give both attempts the same --operation: it then counts once.',
    ],
    examples: [
      `rotunda change carts carol '{"increment": {"items": {"milk": 1}}}'`,
      `rotunda change carts carol '{"add": {"labels": ["gift"]}}' --ttl 7d`,
      `rotunda change carts carol '{"set": {"items": {"milk": null}}}'`,
    ],
    load: async () => (await import('./commands/change.js')).change,
  },
  {
    name: 'touch',
    synonyms: ['expire', 'extend', 'ttl'],
    summary: 'Extend the time to live of a value.',
    operands: [BUCKET, KEY],
    settings: ['ttl', 'key64', 'w', 'timeout', 'json', 'url', 'config'],
    notes: [
      'The value lives at least --ttl from now. Exit code 1 if nothing is stored, or it has expired.',
      'To shorten the time to live, or to add or remove an expiry, put the value again.',
    ],
    examples: ['rotunda touch codes alice --ttl 2h'],
    load: async () => (await import('./commands/touch.js')).touch,
  },
  {
    name: 'delete',
    synonyms: ['del', 'rm', 'unset', 'erase'],
    summary: 'Delete a key.',
    operands: [BUCKET, KEY],
    settings: [
      'key64',
      'context',
      'showContext',
      'plain',
      'operation',
      'w',
      'timeout',
      'json',
      'url',
      'config',
    ],
    flagsOnly: ['plain'],
    notes: ['Without --context it removes the versions that a quorum read sees now.'],
    examples: ['rotunda delete carts alice'],
    load: async () => (await import('./commands/delete.js')).remove,
  },
  {
    name: 'clear',
    synonyms: ['flush', 'flushdb', 'truncate', 'empty'],
    summary: 'Delete all keys of a bucket, or those with a prefix.',
    operands: [BUCKET],
    settings: ['prefix', 'atomic', 'plain', 'timeout', 'json', 'url', 'config'],
    flagsOnly: ['atomic', 'plain'],
    notes: [
      'There is no confirmation, and only a backup brings the keys back. "rotunda list" with the same arguments shows which keys would be deleted. The properties of the bucket stay. With --atomic, locks are deleted too, even while they are held.',
      'Keys that are written meanwhile may stay or go. Ctrl-C stops it, and the same command deletes the rest. --timeout applies to each step.',
    ],
    examples: ['rotunda clear cache', 'rotunda clear carts --prefix guest-'],
    load: async () => (await import('./commands/clear.js')).clear,
  },
  {
    name: 'list',
    synonyms: ['ls', 'keys', 'scan', 'buckets', 'query', 'find'],
    summary: 'List the buckets, or the keys of one.',
    operands: [{ ...BUCKET, optional: true }],
    settings: [
      'prefix',
      'start',
      'end',
      'reverse',
      'limit',
      'values',
      'conflicts',
      ...QUERY,
      'atomic',
      'key64',
      'r',
      'timeout',
      'json',
      'url',
      'config',
    ],
    flagsOnly: QUERY,
    notes: [
      'Without BUCKET: the buckets that hold keys and that your token may read. --prefix and --limit then apply to their names.',
      'One key per line, in byte order. A key that cannot be printed on a line is shown as --key64 and its bytes in base64url, the form that get, put and delete take.',
      '--values adds a tab and the value to each line: text as it is, or as a JSON string if it cannot be printed on a line, and other bytes as their size. Siblings get a line each. With --json the entries are as in HTTP.',
      `With --index, keys come by term and then by key. Terms are JSON, so a text needs double quotes that the shell leaves alone: --equals '"paid"'. --prefix, --start and --end then need --equals or --one-of. With --grouped, --prefix begins with one group, such as acme/, and goes with every condition.`,
      `For an index of several fields, --equals takes an array with the terms of the first ones: --index city,status,total --equals '["bonn","open"]'. --one-of takes an array of such arrays. --from, --below and --starts-with then apply to the next field.`,
      '--key64 shows all keys in that form, and takes --prefix, --start and --end in it. Keys that are written or deleted meanwhile may or may not be listed.',
    ],
    examples: [
      'rotunda list',
      'rotunda list carts --prefix a --reverse --limit 10 --values',
      'rotunda list carts --conflicts',
    ],
    load: async () => (await import('./commands/list.js')).list,
  },
  {
    name: 'watch',
    synonyms: ['subscribe', 'tail', 'follow', 'monitor', 'changes'],
    summary: 'Show the keys of a bucket, and then their changes.',
    operands: [BUCKET, { name: 'PREFIX', optional: true }],
    settings: [
      'exact',
      'atomic',
      'noInitial',
      'cursor',
      'start',
      'end',
      'reverse',
      'limit',
      ...QUERY,
      'key64',
      'timeout',
      'json',
      'url',
      'config',
    ],
    flagsOnly: [...QUERY, 'start', 'end', 'reverse', 'limit'],
    notes: [
      'It runs until Ctrl-C, and switches to another node if its node fails. It shows the newest state of each key, and may skip or repeat states.',
      'Lines begin with value, sibling (one of several values), gone (deleted or expired), restart (all keys follow; others are gone) or ready (it has caught up).',
      'With --limit, --reverse, --start, --end or --index it is a live window: it follows the keys that "rotunda list" shows with these flags. gone then also means that a key has left the window, and --json adds a position to sort by.',
      '--json prints one object a line, with all bytes of the values and with a cursor for --cursor.',
    ],
    examples: [
      'rotunda watch carts --reverse --limit 10',
      'rotunda watch carts alice --exact',
      'rotunda watch carts guest- --no-initial --json',
    ],
    load: async () => (await import('./commands/watch.js')).watch,
  },
  {
    name: 'import',
    synonyms: ['upload'],
    summary: 'Store CSV, JSON, or the files of a directory, as keys.',
    operands: [BUCKET, PLACE],
    settings: [
      'keyField',
      'pad',
      'columns',
      'headerLine',
      'shortRows',
      'dialect',
      'null',
      'nest',
      'types',
      'timeZone',
      'repeatedHour',
      'numbers',
      'decimal',
      'encoding',
      'atomic',
      'plain',
      'prefix',
      'under',
      'json',
      'url',
      'config',
    ],
    flagsOnly: ['atomic', 'plain'],
    notes: [
      'With --key-field, FILE is CSV, TSV, a JSON array or JSON Lines. Each record is stored as a JSON object, which works as a document. A record without a key, or with the key of an earlier one, is reported and not stored.',
      'Otherwise FILE, or - for standard input, has one JSON object a line: {"key": "alice", "value": "milk"}. A value that is not a string is stored as JSON. Optional fields are contentType, meta and expiresAt (null for never), and key64 and value64 for bytes in base64. gzip is unpacked.',
      'For a directory, each file is stored with its relative path as the key, such as css/page.css.',
      'Existing values of these keys are replaced; other keys stay. Values that have expired are left out. If it is interrupted, run it again: that creates no duplicates.',
      'Exit code 1 if an entry was not stored. For the output of "rotunda backup", use "rotunda restore".',
    ],
    examples: [
      `printf 'sku,stock\\ntea,5' | rotunda import shop - --key-field sku`,
      'rotunda import carts carts.ndjson',
      'rotunda import site ./public',
    ],
    load: async () => (await import('./commands/import-export/import.js')).importEntries,
  },
  {
    name: 'export',
    synonyms: ['download'],
    summary: 'Write the keys of a bucket into a file, or as files.',
    operands: [BUCKET, { ...PLACE, optional: true }],
    settings: [
      'prefix',
      'start',
      'end',
      'reverse',
      'limit',
      'atomic',
      'plain',
      'dropExpiry',
      'from',
      'at',
      'json',
      'url',
      'config',
    ],
    flagsOnly: ['from', 'at', 'atomic', 'plain', 'dropExpiry'],
    notes: [
      'FILE, or - for standard output, gets one JSON object a line, as "rotunda import" takes it; it is compressed if its name ends with .gz. Siblings and expiry times are included. Properties, indexes and tokens are not: the command names them.',
      'A FILE that ends with .csv or .tsv gets a table, with a column for the key, for each field and for any expiry. Text that a spreadsheet would run as a formula gets an apostrophe in front. "rotunda import --key-field key" reads the table back.',
      'DIR, an existing directory or a name that ends with /, gets a file for each key, with only the value. Files of the same names are replaced. Exit code 1 if a key is not a valid file name, has siblings, or expires.',
      'With --from it reads a backup, and needs no cluster. Only then may FILE be left out, for standard output. Many keys are sorted in the temporary directory.',
      'An export is not a backup: it has no deletions or contexts, and is not a snapshot of one moment. "rotunda backup" copies a whole cluster.',
    ],
    examples: [
      'rotunda export carts carts.ndjson',
      'rotunda export carts - --prefix a',
      'rotunda export site ./public/',
    ],
    load: async () => (await import('./commands/import-export/export.js')).exportEntries,
  },
  {
    name: 'bench',
    synonyms: ['benchmark', 'load-test', 'perf'],
    summary: 'Load a running cluster, and show how fast it answers.',
    operands: [],
    settings: [
      ...(['seconds', 'inFlight', 'rate', 'reads', 'keys', 'benchValueBytes'] as const),
      ...(['json', 'url', 'config'] as const),
    ],
    notes: [
      'It writes into a bucket of its own, rotunda-bench, and deletes its keys at the end, also after Ctrl-C; if it is killed, the next run deletes them. The load slows other clients of the cluster.',
      'Writes replace the current value. Latencies are measured in the client library, retries included. Exit code 1 if requests failed.',
    ],
    examples: ['rotunda bench', 'rotunda bench --rate 1000 --reads 90 --seconds 60'],
    load: async () => (await import('./commands/bench/bench.js')).bench,
  },
]

const FIELD: Operand = { name: 'FIELD' }

const INDEX_COMMANDS: readonly Command[] = [
  {
    name: 'index create',
    summary: 'Create an index on up to four fields of JSON values.',
    operands: [BUCKET, FIELD],
    settings: ['atomic', 'grouped', 'waitForIndex', 'timeout', 'json', 'url', 'config'],
    flagsOnly: ['grouped'],
    notes: [
      'FIELD is names joined by dots, such as address.city. Several fields have commas between them, and a comma in a name is written \\,. "rotunda list BUCKET --index FIELD" queries it.',
      "A key's group is its beginning, up to the first slash. With --grouped, each query reads one group only.",
      'Existing keys are indexed in the background, at the pace of "rotunda pace". The members go on if you interrupt the command, and it may be repeated.',
    ],
    examples: ['rotunda index create orders status --wait', 'rotunda index create orders city,status,total'],
    load: async () => (await import('./commands/indexes.js')).create,
  },
  {
    name: 'index list',
    synonyms: ['indexes', 'indices'],
    summary: 'Show the indexes of a bucket, and how far they are built.',
    operands: [BUCKET],
    settings: ['atomic', 'timeout', 'json', 'url', 'config'],
    notes: ['"rotunda usage" shows the indexes of all buckets, with their sizes.'],
    examples: ['rotunda index list orders'],
    load: async () => (await import('./commands/indexes.js')).list,
  },
  {
    name: 'index drop',
    summary: 'Drop an index. The keys stay.',
    operands: [BUCKET, FIELD],
    settings: ['atomic', 'grouped', 'timeout', 'json', 'url', 'config'],
    flagsOnly: ['atomic', 'grouped'],
    notes: ['Its queries fail at once, and its space comes back in the background. It may be repeated.'],
    examples: ['rotunda index drop orders status'],
    load: async () => (await import('./commands/indexes.js')).drop,
  },
]

const VERSION: Operand = { name: 'VERSION' }

export const ATOMIC_COMMANDS: readonly Command[] = [
  {
    name: 'atomic get',
    summary: 'Print the value of an atomic key.',
    operands: [BUCKET, KEY],
    settings: ['key64', 'timeout', 'json', 'url', 'config'],
    notes: [
      'Atomic keys are separate from plain ones, and need a majority of their owners. list, watch, explain, clear, import and export take --atomic for them.',
      'Exit code 1 if nothing is stored. A terminal also shows the version; --json has it, and the value in base64.',
    ],
    examples: ['rotunda atomic get names alice'],
    load: async () => (await import('./commands/atomic.js')).get,
  },
  {
    name: 'atomic create',
    synonyms: ['setnx'],
    summary: 'Store an atomic key, only if it is missing.',
    operands: [BUCKET, KEY, { name: 'VALUE', optional: true }],
    settings: ['file', 'ttl', 'contentType', 'operation', 'key64', 'timeout', 'json', 'url', 'config'],
    notes: [
      'It prints the version. Exit code 1 if the key is there: of any number of callers, one succeeds.',
      'Without VALUE and --file the value is read from standard input.',
    ],
    examples: [
      'rotunda atomic create names alice 4711',
      'rotunda atomic create jobs report host-1 --ttl 10m',
    ],
    load: async () => (await import('./commands/atomic.js')).create,
  },
  {
    name: 'atomic replace',
    synonyms: ['cas'],
    summary: 'Store an atomic key, only if it has this version.',
    operands: [BUCKET, KEY, VERSION, { name: 'VALUE', optional: true }],
    settings: ['file', 'ttl', 'contentType', 'operation', 'key64', 'timeout', 'json', 'url', 'config'],
    notes: [
      'It prints the new version. Exit code 1 if the key has another version, or is missing.',
      'Without VALUE and --file the value is read from standard input.',
    ],
    examples: ['rotunda atomic replace names alice 1798260000000000 4712'],
    load: async () => (await import('./commands/atomic.js')).replace,
  },
  {
    name: 'atomic delete',
    summary: 'Delete an atomic key, only if it has this version.',
    operands: [BUCKET, KEY, VERSION],
    settings: ['operation', 'key64', 'timeout', 'json', 'url', 'config'],
    notes: ['Exit code 1 if the key has another version, or is missing.'],
    examples: ['rotunda atomic delete names alice 1798260000000000'],
    load: async () => (await import('./commands/atomic.js')).remove,
  },
  {
    name: 'atomic increment',
    summary: 'Add to the number in an atomic key, and print the sum.',
    operands: [BUCKET, KEY, { name: 'NUMBER', optional: true }],
    settings: ['ttl', 'key64', 'timeout', 'json', 'url', 'config'],
    notes: [
      'NUMBER is 1 by default; a negative one goes after --. A missing key counts from 0, and only then does --ttl apply.',
      'An increment that is repeated counts again. Its error says whether it may have counted.',
    ],
    examples: [
      'rotunda atomic increment hits 10.0.0.7 --ttl 1m',
      'rotunda atomic increment stock milk -- -3',
    ],
    load: async () => (await import('./commands/atomic.js')).increment,
  },
  {
    name: 'lock',
    synonyms: ['flock', 'mutex', 'elect'],
    summary: 'Run a command under a lock.',
    operands: [BUCKET, KEY, { name: 'COMMAND', repeats: true, followsDashes: true }],
    settings: ['noWait', 'lockTimeout', 'lease', 'label', 'key64', 'url', 'config'],
    notes: [
      'The command gets the fencing token in ROTUNDA_LOCK_VERSION. It runs in a process group of its own, without a controlling terminal, and signals are passed on to that group. It inherits all open file descriptors.',
      'A hangup ends the command, or the wait for the lock, only if output goes to the terminal or into a pipe that ends with it. So nohup works. In a service, SIGHUP is passed on to a command that handles it.',
      'If the lock is lost, the group gets SIGTERM, and SIGKILL before the lease expires. The same happens if this process is killed. Processes that outlive the command, such as a filter of its log, get 10 s to finish under the lock.',
      'On Windows a job object holds the processes, and they are ended at once, without a signal. The command may be a .cmd or .bat file, such as npm.',
      "The exit code is the command's, and never 0 if the lock was lost. If it was not run: 75, another holds the lock; 69, the cluster cannot serve it; 1, the token is refused; 126 or 127, it cannot be started.",
    ],
    examples: [
      'rotunda lock jobs report --no-wait -- ./report.sh',
      'rotunda lock deploys web --timeout 10m -- make deploy',
    ],
    load: async () => (await import('./commands/lock.js')).lock,
  },
]

const NAME: Operand = { name: 'NAME', check: label }

const CLUSTER_COMMANDS: readonly Command[] = [
  {
    name: 'cluster add',
    synonyms: ['context', 'target', 'profile', 'remote', 'config'],
    summary: 'Save the address of a cluster under a name.',
    operands: [NAME],
    settings: ['url', 'ca', 'cert', 'key', 'tokenFile', 'json', 'config'],
    notes: [
      'Commands that talk to a node then take --cluster NAME. Only the path of the token file is saved, and only for this user.',
      'The token and the CA of a connection string are saved in files of their own. Give the string in ROTUNDA_URL, since other users can see arguments.',
      'If the name is already saved, its address is replaced.',
    ],
    examples: ['rotunda cluster add prod --url https://10.0.0.1:7400 --token-file prod.token'],
    load: async () => (await import('./commands/cluster.js')).addCluster,
  },
  {
    name: 'cluster list',
    summary: 'Show the saved clusters.',
    operands: [],
    settings: ['json', 'config'],
    notes: [],
    examples: ['rotunda cluster list'],
    load: async () => (await import('./commands/cluster.js')).listClusters,
  },
  {
    name: 'cluster use',
    summary: 'Choose the default cluster for commands.',
    operands: [{ ...NAME, optional: true }],
    settings: ['json', 'config'],
    notes: [
      'Without NAME, commands use the default address again. --url, --cluster and --config override this choice. If the environment names another cluster, commands are refused.',
    ],
    examples: ['rotunda cluster use prod', 'rotunda cluster use'],
    load: async () => (await import('./commands/cluster.js')).useCluster,
  },
  {
    name: 'cluster remove',
    summary: 'Forget a saved name; the cluster itself keeps running.',
    operands: [NAME],
    settings: ['json', 'config'],
    notes: [],
    examples: ['rotunda cluster remove prod'],
    load: async () => (await import('./commands/cluster.js')).removeCluster,
  },
]

/** The exit code: 0 done (or stopped as asked), 1 a fault. Usage errors are thrown and become 2. */
type Run = (invocation: Invocation) => Promise<number>

interface Operand {
  readonly name: string
  /** Throws UsageError for invalid text. The return value is ignored. */
  readonly check?: (text: string) => unknown
  readonly optional?: true
  /** Any number of them may follow. Only for the last operand. */
  readonly repeats?: true
  /** It has flags of its own, so the usage shows it after `--`. */
  readonly followsDashes?: true
}

export interface Command {
  readonly name: string
  /** What other tools call it. These do not run the command; the error suggests it. */
  readonly synonyms?: readonly string[]
  readonly summary: string
  readonly operands: readonly Operand[]
  readonly settings: readonly SettingKey[]
  /** Settings that the environment and the configuration file must not give to this command (ignored-settings.ts). */
  readonly flagsOnly?: readonly SettingKey[]
  /** Flags that only this command takes several times. It finds them in `Invocation.texts`. */
  readonly repeated?: readonly SettingKey[]
  /** Lines shown below the flags in its help. */
  readonly notes: readonly string[]
  /** One to three runnable examples. */
  readonly examples: readonly string[]
  /** Its standard output is a log, which also gets the warnings. */
  readonly logs?: true
  /** Its exit code is its result, also if its output cannot be written. */
  readonly isVerdict?: true
  readonly load: () => Promise<Run>
}

const MEMBER: Operand = { name: 'MEMBER', check: cleanText }
const DIRECTORY: Operand = { name: 'DIR', check: path }
/** What a restore writes. No forgotten variable may change that. */
const RESTORE_CHOICES = [
  'bucket',
  'prefix',
  'at',
  'overwrite',
  'writtenAfter',
  'revive',
  'noRevive',
  'prune',
  'into',
  'restoreAtomic',
  'allBuckets',
  'allowTorn',
] as const
const TABLE: readonly Command[] = [
  {
    name: 'dev',
    synonyms: ['run', 'up', 'demo', 'local'],
    summary: 'Run a whole cluster on this machine, for development.',
    operands: [],
    settings: [
      'nodes',
      'data',
      'port',
      'devListen',
      ...SHARED_NODE_SETTINGS,
      'logLevel',
      'stopWithParent',
      'config',
    ],
    notes: [
      'Nodes listen at --port and the ports after it, and talk to each other on loopback 100 ports above.',
      'They do not encrypt what they send to each other, unless you give --peer-links encrypted.',
      'Ctrl-C stops all of them. A node that dies on its own (or that you kill) is started again after a moment.',
    ],
    examples: ['rotunda dev', 'rotunda dev --nodes 5 --data ./data'],
    load: async () => (await import('./commands/dev.js')).dev,
  },
  {
    name: 'start',
    synonyms: ['serve', 'server', 'node'],
    summary: 'Run one node.',
    operands: [],
    settings: [...START_SETTINGS, 'stopWithParent', 'config'],
    notes: [
      '"rotunda init" and "rotunda join" write all settings of a host, with TLS and tokens. The flags are for setting one up by hand.',
      'Give all nodes the same --join. They wait until all of them are up, and then form the cluster.',
      'A new directory without --join starts a new cluster of one node. A node that is already a member rejoins as that member.',
      'With --join and --replace a new directory takes the place of a dead member: its partitions, weight and zone.',
      'SIGTERM or Ctrl-C stops it cleanly; a second signal stops it at once.',
    ],
    logs: true,
    examples: [
      'rotunda start --name a --data ./a',
      'rotunda start --name b --data ./b --listen 127.0.0.1:7401 --peer-listen 127.0.0.1:7501 --join 127.0.0.1:7500',
    ],
    load: async () => (await import('./commands/start.js')).start,
  },
  {
    name: 'init',
    synonyms: ['setup', 'bootstrap'],
    summary: 'Set up the first host of a new cluster, with TLS and tokens.',
    operands: [],
    settings: ['address', 'dir', ...HOST_SETTINGS.filter((key) => key !== 'join' && key !== 'replace')],
    notes: [
      "It writes config.json, the cluster's secret and CA, and the host's tokens into --dir. The other flags are those of start, and go into config.json.",
      'For /etc/rotunda on a host with systemd, it also makes the user rotunda, the unit, and /etc/profile.d/rotunda.sh.',
      'It overwrites nothing, and may be repeated. A ca.pem and ca.key that you have put into --dir are used.',
    ],
    examples: ['rotunda init --address 10.0.0.1'],
    load: async () => (await import('./commands/setup/init.js')).init,
  },
  {
    name: 'invite',
    summary: 'Print the command with which a new host joins.',
    operands: [],
    settings: ['hosts', 'validFor', 'secretFile', 'json', 'url', 'config'],
    notes: [
      "It needs the cluster's secret, since the invitation fetches it. No token suffices.",
      'The member that is asked redeems the invitation, so it must be up when the host joins.',
    ],
    examples: ['rotunda invite', 'rotunda invite --hosts 2 --valid-for 1h'],
    load: async () => (await import('./commands/setup/invite.js')).invite,
  },
  {
    name: 'invite list',
    summary: 'Show the invitations that have not ended, and who has used them.',
    operands: [],
    settings: ['json', 'url', 'config'],
    notes: ['It asks every member, and needs an admin token. Times are in UTC.'],
    examples: ['rotunda invite list'],
    load: async () => (await import('./commands/setup/invite.js')).listInvitations,
  },
  {
    name: 'invite revoke',
    summary: 'Revoke an invitation.',
    operands: [{ name: 'ID', check: cleanText }],
    settings: ['json', 'url', 'config'],
    notes: ['Hosts that have used it keep the secret.'],
    examples: ['rotunda invite revoke 3f2a9c0b71de'],
    load: async () => (await import('./commands/setup/invite.js')).revokeInvitation,
  },
  {
    name: 'join',
    summary: 'Set up a further host, with an invitation.',
    operands: [{ name: 'INVITATION', repeats: true }],
    settings: ['address', 'dir', ...HOST_SETTINGS],
    notes: [
      'INVITATION comes from "rotunda invite" on a member. With - it is read from standard input, where other users cannot see it.',
      "It fetches the cluster's secret and CA, and writes the same files as init. This host may repeat it.",
      'With a new invitation, it brings back a host that has left or was removed. The node then sets its old data aside.',
      "To replace a dead machine, keep its name, or give --replace MEMBER. The dead machine's tokens end when the new node has joined.",
    ],
    examples: ['rotunda join INVITATION --address 10.0.0.2'],
    load: async () => (await import('./commands/setup/join.js')).join,
  },
  {
    name: 'rotate',
    synonyms: ['rekey'],
    summary: "Replace the cluster's secret and CA, without a restart.",
    operands: [{ name: 'ROTATION', optional: true, repeats: true }],
    settings: ['url', 'config'],
    notes: [
      'Run it as root on one member. It makes the new keys, and prints the command for each other host, with ROTATION. Keep that secret: with - it is read from standard input, where other users cannot see it.',
      'The old keys work until "rotunda rotate finish". Each of these commands may be repeated.',
    ],
    examples: ['rotunda rotate'],
    load: async () => (await import('./commands/setup/rotate.js')).rotate,
  },
  {
    name: 'rotate finish',
    summary: 'End the old secret and CA on all members.',
    operands: [],
    settings: ['url', 'config'],
    notes: [
      'Give the applications new connection strings first: those with the old CA no longer connect.',
      'It waits until every member is up and has the new keys. Remove a member that will not come back.',
    ],
    examples: ['rotunda rotate finish'],
    load: async () => (await import('./commands/setup/rotate.js')).finishRotation,
  },
  {
    name: 'status',
    synonyms: ['members', 'nodes', 'info', 'health'],
    summary: 'Show the members of the cluster and their state.',
    operands: [],
    settings: ['watch', 'json', 'url', 'timeout', 'config'],
    notes: [],
    examples: ['rotunda status', 'rotunda status --watch'],
    load: async () => (await import('./commands/status.js')).status,
  },
  {
    name: 'doctor',
    isVerdict: true,
    synonyms: ['check', 'diagnose', 'problems'],
    summary: 'Report present and coming problems, and how to fix them.',
    operands: [],
    settings: ['json', 'url', 'timeout', 'config'],
    notes: ['Any node will do: it asks the others. Exit code 0 if nothing needs attention, else 1.'],
    examples: ['rotunda doctor'],
    load: async () => (await import('./commands/doctor.js')).doctor,
  },
  {
    name: 'ok-to-stop',
    isVerdict: true,
    synonyms: ['safe-to-stop', 'can-stop', 'settled'],
    summary: 'Tell whether the cluster can do without some members now.',
    operands: [{ ...MEMBER, name: 'NAME', optional: true, repeats: true }],
    settings: ['stopZones', 'waitToStop', 'majorityOnly', 'json', 'url', 'timeout', 'config'],
    notes: [
      'Exit code 0 if every kind of call that works now would go on working through each other member, and every bucket could meet its own r and w. Else 1, with the reason. With N = 1 or 2 no owner can be spared.',
      'Run it before each restart or swap of a machine. It reserves nothing, so stop the members before you ask for others.',
      '--wait gives up at once if waiting cannot help.',
    ],
    examples: ['rotunda ok-to-stop n2 --wait', 'rotunda ok-to-stop --zone east'],
    load: async () => (await import('./commands/ok-to-stop.js')).okToStop,
  },
  {
    name: 'ring',
    summary: 'Show which nodes own which partitions.',
    operands: [],
    settings: ['json', 'url', 'timeout', 'config'],
    notes: [],
    examples: ['rotunda ring'],
    load: async () => (await import('./commands/ring.js')).ring,
  },
  {
    name: 'ring split',
    summary: 'Divide the key space into more partitions.',
    operands: [],
    settings: ['partitions', 'basis', 'json', 'url', 'timeout', 'config'],
    flagsOnly: ['basis'],
    notes: [
      'Without --partitions their number doubles. No data moves: all parts of a partition stay with its owners.',
      'Later rebalancing spreads the load more evenly. The number can never be reduced.',
    ],
    examples: ['rotunda ring split'],
    load: async () => (await import('./commands/ring.js')).split,
  },
  {
    name: 'ring copies',
    summary: 'Change the replication factor (N): how many members hold each key.',
    operands: [{ name: 'COPIES' }],
    settings: ['forceFit', 'basis', 'wait', 'json', 'url', 'timeout', 'config'],
    flagsOnly: ['forceFit', 'basis'],
    notes: [
      'New owners first receive their data, and only then do the quorums change. Former owners delete their copies.',
    ],
    examples: ['rotunda ring copies 3'],
    load: async () => (await import('./commands/ring.js')).copies,
  },
  {
    name: 'ring plan',
    summary: 'Show what a change would move, before it is made.',
    operands: [
      { name: 'CHANGE' },
      { name: 'WHAT', check: cleanText, optional: true },
      { name: 'BY', check: cleanText, optional: true },
    ],
    settings: ['weight', 'zone', 'partitions', 'json', 'url', 'timeout', 'config'],
    notes: [
      'CHANGE is join NAME, leave NAME, remove NAME, replace OLD NEW, weight NAME WEIGHT, zone NAME ZONE, split or copies N.',
      'For join, leave, remove and zone, NAME may be several names with commas.',
      '--weight and --zone describe a new machine, --partitions is for a split. Nothing is changed.',
      'Bytes are an estimate, from the partitions that the asked node holds. ROOM is what a move may still copy to a member.',
    ],
    examples: ['rotunda ring plan join n4', 'rotunda ring plan leave n3', 'rotunda ring plan copies 2'],
    load: async () => (await import('./commands/ring.js')).plan,
  },
  {
    name: 'leave',
    synonyms: ['decommission', 'drain'],
    summary: 'Let a member leave: its partitions are transferred to others, and it stops.',
    operands: [MEMBER],
    settings: ['cancel', 'forceFit', 'oneCopy', 'basis', 'wait', 'json', 'url', 'timeout', 'config'],
    flagsOnly: ['cancel', 'forceFit', 'oneCopy', 'basis'],
    notes: [
      'No request fails because of it. "rotunda status" shows the progress. It is refused if the other members lack the room for its data, or if only one would remain.',
      'Until it has ended, --cancel takes it back. After that the member can never rejoin under the same identity.',
      'With --wait the command returns when its process has stopped. Keep its directory until then.',
      'Name all members of a site at once, with commas. One by one, the last would get a copy of everything.',
    ],
    examples: ['rotunda leave n3 --wait', 'rotunda leave n4,n5,n6 --wait', 'rotunda leave n3 --cancel'],
    load: async () => (await import('./commands/membership.js')).leave,
  },
  {
    name: 'remove',
    synonyms: ['forget', 'kick', 'evict'],
    summary: 'Remove a dead member permanently.',
    operands: [MEMBER],
    settings: ['force', 'loseData', 'basis', 'wait', 'json', 'url', 'timeout', 'config'],
    flagsOnly: ['loseData', 'basis'],
    notes: [
      'Needs a majority of the members, and is refused while one of them reaches MEMBER.',
      'Also refused if atomic keys would lose the majority of their owners, or if partitions would have no copy within reach.',
      'Its partitions get new owners, which copy the data from the other replicas. Name several dead members at once, with commas.',
    ],
    examples: ['rotunda remove n3', 'rotunda remove n4,n5,n6 --force --wait'],
    load: async () => (await import('./commands/membership.js')).removeMember,
  },
  {
    name: 'replace',
    summary: 'Replace a dead member by a new machine, which takes over its partitions.',
    operands: [MEMBER, { name: 'NEW', check: cleanText }],
    settings: ['force', 'loseData', 'basis', 'wait', 'json', 'url', 'timeout', 'config'],
    flagsOnly: ['loseData', 'basis'],
    notes: [
      'NEW is the name under which the new machine will join, on an empty directory: rotunda join INVITATION --name NEW, or rotunda start --name NEW --join HOST:PORT with the settings of the other members.',
      'Needs a majority of the members, and is refused while one of them reaches MEMBER.',
      'Also refused if atomic keys would lose the majority of their owners, or if partitions would have no copy within reach.',
      'The new machine can also ask for the place itself:',
      'rotunda start --join … --replace MEMBER.',
    ],
    examples: ['rotunda replace n3 n4'],
    load: async () => (await import('./commands/membership.js')).replaceMember,
  },
  {
    name: 'pace',
    synonyms: ['throttle', 'speed', 'hurry'],
    summary: 'Show how fast data may move, or set it for all members.',
    operands: [{ name: 'PACE', check: oneOf(...PACES), optional: true }],
    settings: ['paceFor', 'json', 'url', 'timeout', 'config'],
    flagsOnly: ['paceFor'],
    notes: [
      'PACE is for refills, moves of partitions and hinted handoff. It needs no restart, and members that are down follow when they return.',
      "gentle: they slow down whenever clients do. normal, the default: they keep a share of each node's time. urgent: they do not yield to clients.",
      '--transfer-rate stays the upper limit at every pace.',
    ],
    examples: ['rotunda pace', 'rotunda pace urgent --for 2h'],
    load: async () => (await import('./commands/pace.js')).pace,
  },
  {
    name: 'top',
    synonyms: ['activity', 'slowlog', 'hotkeys', 'clients'],
    summary: 'Show the heaviest callers and keys, and the slowest requests.',
    operands: [],
    settings: ['json', 'url', 'timeout', 'config'],
    notes: [
      'The figures are estimates for about the last minute of the whole cluster. Connections and watches are those that are open now. It needs the scope admin.',
      'A caller is a token, a subject of its narrow tokens, a certificate, or else an address. ROWS are keys that were read, written, listed or sent to watches. --json has more lines.',
    ],
    examples: ['rotunda top'],
    load: async () => (await import('./commands/top.js')).top,
  },
  {
    name: 'usage',
    synonyms: ['du', 'df', 'space', 'size'],
    summary: 'Show how much space each bucket, index and member takes.',
    operands: [],
    settings: ['json', 'url', 'timeout', 'config'],
    notes: [
      "A bucket's figures are of one copy of its live values. A member's database also holds keys, versions, indexes, and deleted values that wait for compaction.",
      'It reads no rows. A token sees the buckets that it may read.',
    ],
    examples: ['rotunda usage'],
    load: async () => (await import('./commands/usage.js')).usage,
  },
  {
    name: 'compact',
    synonyms: ['vacuum', 'defrag', 'shrink'],
    summary: 'Remove deleted, replaced and expired values from the files of members.',
    operands: [{ ...MEMBER, name: 'NAME', optional: true, repeats: true }],
    settings: ['waitForCompaction', 'cancelCompaction', 'json', 'url', 'timeout', 'config'],
    flagsOnly: ['cancelCompaction'],
    notes: [
      'The named members, or all, rewrite their databases beside their clients, at the pace of "rotunda pace". Space comes back without this command too, but later.',
      'With --wait, exit code 0 says that their databases hold no value that was deleted, replaced or expired before. Else it is 1, and the command names what it could not reach.',
      'The members go on if you interrupt the command, and "rotunda usage" shows their progress. If you run it again, they start over.',
    ],
    examples: ['rotunda compact --wait', 'rotunda compact n1,n2', 'rotunda compact --cancel'],
    load: async () => (await import('./commands/compact.js')).compact,
  },
  {
    name: 'repair',
    synonyms: ['fsck', 'mend'],
    summary: 'Give up the unreadable rows of a member that has their only copy.',
    operands: [MEMBER],
    settings: ['json', 'url', 'config'],
    notes: [
      'For a single node, or N = 1, when "rotunda doctor" reports a damaged table. With other copies a node repairs itself.',
      'What can be read is kept, and the damaged file goes to rows-damaged/. The keys that failed then read as missing, until you restore a backup.',
    ],
    examples: ['rotunda repair n1'],
    load: async () => (await import('./commands/repair.js')).repair,
  },
  {
    name: 'acknowledge-loss',
    summary: 'Stop reporting the data that was lost with members or their disks.',
    operands: [MEMBER],
    settings: ['json', 'url', 'timeout', 'config'],
    notes: [
      'MEMBER is any member that "rotunda doctor" names for the loss. This restores nothing: run "rotunda restore" first.',
    ],
    examples: ['rotunda acknowledge-loss n3'],
    load: async () => (await import('./commands/membership.js')).acknowledgeLoss,
  },
  {
    name: 'weight',
    summary: "Change a member's weight: its share of the data.",
    operands: [MEMBER, { name: 'WEIGHT' }],
    settings: ['forceFit', 'basis', 'wait', 'json', 'url', 'timeout', 'config'],
    flagsOnly: ['forceFit', 'basis'],
    notes: [],
    examples: ['rotunda weight n3 2 --wait'],
    load: async () => (await import('./commands/membership.js')).weight,
  },
  {
    name: 'zone',
    summary: "Change a member's zone.",
    operands: [MEMBER, { name: 'ZONE', check: cleanText }],
    settings: ['forceFit', 'basis', 'wait', 'json', 'url', 'timeout', 'config'],
    flagsOnly: ['forceFit', 'basis'],
    notes: [
      'Name all members of a new zone at once, with commas. One by one, the first would get a copy of everything.',
    ],
    examples: ['rotunda zone n3 east', 'rotunda zone n4,n5,n6 west'],
    load: async () => (await import('./commands/membership.js')).zone,
  },
  {
    name: 'token create',
    synonyms: ['login', 'auth', 'user', 'passwd'],
    summary: 'Make an API token, and print it once.',
    operands: [{ name: 'NAME', check: cleanText }],
    settings: [
      'scope',
      'ends',
      'out',
      'connectionString',
      'connectTo',
      'byCertificate',
      'replaceToken',
      'lockOut',
      'secretFile',
      'json',
      'url',
      'timeout',
      'config',
    ],
    // An application may keep its string in ROTUNDA_CONNECTION_STRING.
    flagsOnly: ['connectionString', 'replaceToken', 'lockOut'],
    notes: [
      'Needs an admin token in --token-file or ROTUNDA_TOKEN. For the first token, --secret-file proves that you know the secret of the cluster.',
      'The first token closes the nodes on loopback that were not given --require-auth=false. It is refused while they have callers, unless you add --lock-out.',
      'Scopes: read, write, admin (everything), status (the state of the cluster); read:PREFIX for buckets with that prefix, read=BUCKET for one. A prefix belongs to its own scope only.',
      'With --by-certificate, NAME is the common name in the client certificate, and only its scopes are printed.',
    ],
    examples: [
      'rotunda token create admin --scope admin --secret-file secret --out admin.token',
      'rotunda token create shop --scope read:shop-,write:shop- --connection-string',
    ],
    load: async () => (await import('./commands/token.js')).createToken,
  },
  {
    name: 'token list',
    summary: 'Show the API tokens: names, scopes, expiry and last use.',
    operands: [],
    settings: ['json', 'url', 'timeout', 'config'],
    notes: [
      'Times are in UTC. LAST USED is rounded down to the hour, and "unknown" if no member has recorded a use.',
    ],
    examples: ['rotunda token list'],
    load: async () => (await import('./commands/token.js')).listTokens,
  },
  {
    name: 'token revoke',
    summary: 'Revoke an API token permanently.',
    operands: [{ name: 'TOKEN', check: cleanText }],
    settings: ['json', 'url', 'timeout', 'config'],
    notes: [
      'TOKEN is its name or its id, as "rotunda token list" shows them. All nodes know within seconds.',
    ],
    examples: ['rotunda token revoke shop'],
    load: async () => (await import('./commands/token.js')).revokeToken,
  },
  {
    name: 'backup',
    synonyms: ['dump', 'snapshot'],
    summary: 'Copy every key of the cluster into a directory.',
    operands: [DIRECTORY],
    settings: [
      'series',
      'keep',
      'forceKeep',
      'adopt',
      'overdueAfter',
      'upload',
      'waitForMembers',
      'json',
      'url',
      'data',
      'name',
      'mysqlUrl',
      'mysqlPasswordFile',
      'mysqlCa',
      'config',
    ],
    flagsOnly: ['data', 'name', 'upload'],
    repeated: ['data', 'name', 'mysqlUrl', 'mysqlPasswordFile', 'mysqlCa'],
    notes: [
      'Clients are served meanwhile. The backup holds every write acknowledged before it started: versions, contexts and deletions included. It holds each transaction whole or not at all.',
      'One address is enough, also a load balancer’s: any node forwards requests to the others.',
      'Exit code 1 if some data could not be read from a member, if --keep needs --force or cannot delete old rows, or if --upload fails. The backup is there all the same.',
      '--keep also spares a point that is being read, the newest old one that is complete, and the last one before a loss of data that is not acknowledged.',
      'If it is interrupted, run it again: it continues, and brings the files that it has up to date. In a series it begins the point again.',
      'With --data it reads the directory of a stopped or removed node instead, without a cluster. Repeat --data for several nodes: transactions are whole only with a majority of the owners of every key.',
      'ROTUNDA_DATA is ignored here. --name and --mysql-… are those of the node, if its rows are in MySQL; give each once, or once for each --data.',
    ],
    examples: [
      'rotunda backup monday',
      'rotunda backup hourly --series --keep 7d',
      'rotunda backup --data ./n3 rescued',
    ],
    load: async () => (await import('./commands/backup/backup.js')).backup,
  },
  {
    name: 'backups',
    summary: 'List the points of a series, and check their files.',
    operands: [DIRECTORY],
    settings: ['verify', 'json', 'config'],
    notes: [
      'It needs no cluster, and also takes a single backup. Without --verify it checks only that the files are there. Exit code 1 if something is missing or damaged.',
    ],
    examples: ['rotunda backups hourly --verify'],
    load: async () => (await import('./commands/backup/backups.js')).listBackups,
  },
  {
    name: 'restore',
    synonyms: ['load', 'undo', 'rollback'],
    summary: 'Restore a backup, or take buckets back to it.',
    operands: [DIRECTORY],
    settings: [
      ...RESTORE_CHOICES,
      'dryRun',
      'allowReaped',
      'salvage',
      'overdueAfter',
      'json',
      'url',
      'config',
    ],
    flagsOnly: RESTORE_CHOICES,
    notes: [
      'Each key is merged with its versions in the cluster, which may have any size: nothing newer is lost, and deleted keys stay deleted. --overwrite undoes writes and deletes.',
      'Buckets without properties get those of the backup, and missing indexes are created. Expiry times stay as they were, and an expired value replaces nothing.',
      'Transactions stay whole in an empty cluster, and with --all-buckets --overwrite --atomic --prune. Once they were used, a restore of only some atomic keys needs --allow-torn.',
      'Exit code 1 if something was left out, or if --at is not given and the newest point was taken after a loss of data.',
      'A cluster that is restored from the backup of another one goes on with its series, and is expected to have backups. For a staging cluster, give --overdue-after none.',
      'If it is interrupted, run it again within a day: it continues where it stopped.',
    ],
    examples: ['rotunda restore monday', 'rotunda restore monday --bucket carts --overwrite --dry-run'],
    load: async () => (await import('./commands/backup/restore.js')).restore,
  },
  ...KEY_COMMANDS,
  ...INDEX_COMMANDS,
  ...ATOMIC_COMMANDS,
  ...CLUSTER_COMMANDS,
  {
    name: 'completion',
    synonyms: ['completions', 'autocomplete'],
    summary: 'Print a shell completion script.',
    operands: [{ name: 'SHELL' }],
    settings: ['config'],
    // The bash of macOS reads nothing with `source <(…)`.
    notes: ['SHELL is bash, zsh or fish. For bash, add to ~/.bashrc: eval "$(rotunda completion bash)"'],
    examples: ['eval "$(rotunda completion bash)"', 'rotunda completion fish | source'],
    load: async () => (await import('./commands/completion.js')).completion,
  },
]

/** Every command with --url also takes --cluster and the flags for TLS and the token. */
export const COMMANDS: readonly Command[] = TABLE.map((command) => {
  const { settings } = command
  const at = settings.includes('ca') ? 0 : settings.indexOf('url') + 1
  return at === 0
    ? command
    : { ...command, settings: settings.toSpliced(at, 0, 'cluster', 'ca', 'cert', 'key', 'tokenFile') }
})
