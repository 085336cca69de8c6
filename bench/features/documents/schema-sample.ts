/** The document, the schema and the change of schema.ts and its writers. */
import { z } from 'zod'

export const PLUS_ONE = { increment: { n: 1 } }

export function sampleOf(fields: number) {
  const each = <Value>(value: Value) =>
    Object.fromEntries(Array.from({ length: fields }, (_, at) => [`field-${at}`, value]))
  return {
    schema: z.object({ ...each(z.string().min(1)), n: z.number().min(0) }),
    document: { ...each('lorem ipsum '.repeat(2)), n: 0 },
  }
}
