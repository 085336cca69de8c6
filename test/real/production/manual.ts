/** The code blocks of the operators' pages, so that what is run is what a user would paste. */
import { readFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { ROOT } from '../releases/table.js'

/** Names the blocks between a heading and the next. Throws unless there is a name for each, so that none is left out. */
function section<const Name extends string>(page: string, heading: string, ...names: Name[]) {
  const sections = readFileSync(resolve(ROOT, 'docs/operate', page), 'utf8').split(/^#+ (?=[A-Z]|systemd)/m)
  const text = sections.find((each) => each.startsWith(`${heading}\n`)) ?? ''
  const blocks = Array.from(text.matchAll(/^( *)```(?:sh|json)\n(.*?)^\1```/gms), ([, indent, block]) =>
    block!.replace(new RegExp(`^${indent}`, 'gm'), ''),
  )
  if (blocks.length !== names.length)
    throw new Error(
      `docs/operate/${page} has ${blocks.length} blocks under "${heading}", and ${names.length} are run`,
    )
  return Object.fromEntries(names.map((name, at) => [name, blocks[at]!])) as Record<Name, string>
}

const BY_HAND = '../reference/manual-setup.md'
const KEYS_BY_HAND = '../reference/manual-rotation.md'
const CERTIFICATES = '../reference/certificates.md'

export const MANUAL = {
  ...section(BY_HAND, 'The configuration file', 'config'),
  ...section('production.md', 'The last check', 'lastCheck'),
  ...section('systemd.md', 'Collect the files', 'collect', 'installPackage'),
  ...section('systemd.md', 'The first host', 'init'),
  ...section('systemd.md', 'Each other host', 'invite', 'join'),
  ...section('keys.md', 'Steps', 'rotate', 'fetchKeys', 'finishRotation'),
  ...section('keys.md', 'After a host was stolen', 'renewAdminToken'),
  ...section(KEYS_BY_HAND, 'Replace the CA', 'newCa', 'trustBothCas', 'signWithNewCa', 'dropOldCa'),
  ...section(BY_HAND, 'Install and start', 'makeSecret', 'install', 'start'),
  ...section(BY_HAND, 'Tokens', 'hostTokens'),
  ...section('systemd.md', 'Hourly backups', 'timer', 'offsite'),
  ...section('systemd.md', 'Restore from the off-site copy', 'restoreOffsite'),
  ...section('restarts.md', 'Rolling restarts', 'restart'),
  ...section(CERTIFICATES, 'Make the certificates', 'makeCa', 'makeCertificate'),
  ...section(CERTIFICATES, 'Renew a certificate', 'installCertificate'),
  ...section(CERTIFICATES, 'A CA without key usage', 'reissueCa'),
  ...section(CERTIFICATES, 'Turning TLS on', 'tlsKeys', 'tlsOnlyKeys'),
  ...section(CERTIFICATES, 'Client certificates', 'clientCaKeys', 'scopesForCertificate'),
  ...section('tokens.md', 'API tokens', 'shopToken'),
  ...section('tokens.md', 'Replacing a token', 'secondShopToken', 'revokeShopToken'),
  ...section('tokens.md', 'A lost admin token', 'newAdminToken'),
  ...section('tokens.md', 'Turning tokens on', 'authKeys'),
  ...section('upgrading.md', 'Steps', 'beforeUpgrade', 'upgrade'),
  ...section(KEYS_BY_HAND, 'Replace the secret', 'newSecret', 'addKey', 'signWithKey', 'dropKey'),
  ...section('scaling.md', 'Removing a node', 'leave'),
  ...section('scaling.md', 'How fast data moves', 'hurry'),
  ...section('cores.md', 'Several cores', 'coresKeys'),
  ...section('recovery.md', 'A lost disk', 'emptyDisk'),
  ...section('recovery.md', 'Replacing a dead machine', 'replace'),
  ...section('restore.md', 'Take back a mistake', 'undoWrites', 'undoClear'),
  ...section('restore.md', 'From a data directory', 'salvage'),
  ...section('backup.md', 'A backup drill', 'drill'),
}

/** The steps by which a release's manual sets up a host by hand. */
export interface HandSetup
  extends Record<
    'config' | 'collect' | 'install' | 'start' | 'hostTokens' | 'makeCa' | 'makeCertificate',
    string
  > {
  /** The checkout that has its units. */
  readonly root: string
}

export const BY_HAND_TODAY: HandSetup = { ...MANUAL, root: ROOT, collect: MANUAL.collect + MANUAL.makeSecret }

/** The manual of the last release, from its checkout. A new release needs its own pages and headings here. */
export function manualOfLastRelease(root: string) {
  const page = (name: string) => join(root, 'docs/operate', name)
  const { collect } = section(page('systemd.md'), 'Collect the files', 'collect', 'installPackage')
  const setup = section(page(BY_HAND), 'Install and start', 'makeSecret', 'install', 'start')
  return {
    root,
    ...setup,
    collect: collect + setup.makeSecret,
    ...section(page(BY_HAND), 'The configuration file', 'config'),
    ...section(page(BY_HAND), 'Tokens', 'hostTokens'),
    ...section(page('systemd.md'), 'Hourly backups', 'timer', 'offsite'),
    ...section(page(CERTIFICATES), 'Make the certificates', 'makeCa', 'makeCertificate'),
    ...section(page('tokens.md'), 'API tokens', 'shopToken'),
  }
}

/** Replaces a value that the page tells its reader to replace. Throws if the block lacks it. */
export function filledIn(block: string, example: string | RegExp, value: string): string {
  if (block.replaceAll(example, '') === block) throw new Error(`"${example}" is not in:\n${block}`)
  return block.replaceAll(example, value)
}
