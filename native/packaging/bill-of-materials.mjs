/**
 * The SBOM of the package and its dependencies, for vulnerability scanners: CycloneDX 1.6
 * (https://cyclonedx.org/docs/1.6/json/).
 */

/** Takes the package's manifest. The output is reproducible: it has no timestamp or random number. */
export function billOfMaterials({ name, version, license, description }, { parts, needs }) {
  const purl = `pkg:npm/${name}@${version}`
  const itself = { ...component({ purl, name, version, licence: license }), type: 'application', description }
  return {
    $schema: 'http://cyclonedx.org/schema/bom-1.6.schema.json',
    bomFormat: 'CycloneDX',
    specVersion: '1.6',
    version: 1,
    metadata: { component: itself },
    components: parts.map(component),
    dependencies: [{ purl, needs }, ...parts].map((part) => ({
      ref: part.purl,
      dependsOn: [...new Set(part.needs)].sort(),
    })),
  }
}

function component({ purl, name, version, licence, texts }) {
  const licenses = [{ expression: licence.replaceAll('/', ' OR ') }]
  const isBundled = purl.startsWith('pkg:npm/') && texts !== undefined
  const properties = isBundled ? [{ name: 'cdx:npm:package:bundled', value: 'true' }] : undefined
  return { type: 'library', 'bom-ref': purl, name, version, licenses, purl, properties }
}
