/** The third-party notices: each licence text once, with the components that it covers. */

const RULE = '='.repeat(80)

const OPENING = `Rotunda is under the MIT licence, which is in the file LICENSE. This package also holds code of others: compiled
into its binaries or its client, or below node_modules. These are their licences. Where they leave a choice, the one whose text is here is chosen.
sbom.cdx.json names the same and what npm installs beside them, with versions, for programs to read.
`

export function notices({ parts }) {
  const namesOf = new Map()
  for (const { name, version, licence, texts = [] } of parts) {
    const title = `${[name, version].filter(Boolean).join(' ')} (${licence})`
    for (const text of texts.map(tidy)) namesOf.set(text, [...(namesOf.get(text) ?? []), title])
  }
  const sections = [...namesOf].map(([text, names]) => `${RULE}\n${names.join('\n')}\n${RULE}\n\n${text}\n`)
  return [OPENING, ...sections].join('\n')
}

/** Normalizes line ends, so that equal licence texts compare equal. */
function tidy(text) {
  return text.replace(/[ \t\r]+$/gm, '').replace(/^\n+|\n+$/g, '')
}
