/** The types of writes through a schema. `Value` is the schema's output, and `Input` its input. */

/** `never` if there is no schema, or it does not declare its input. */
export type Declared<Input, Value> = unknown extends Input ? never : WithBrands<Input, Value>

/** A brand is an object type beside one of these, so they must be told apart first. */
export type Primitive = string | number | boolean | bigint

/** Types that are not taken field by field. */
type Opaque =
  Date | ReadonlyMap<unknown, unknown> | ReadonlySet<unknown> | Uint8Array | ((...given: never) => unknown)

/** The input of a branded field is a bare number or text, which every other brand is too. This takes only its own. */
type WithBrands<Input, Value> = Input extends Primitive
  ? OnlyBrand<Input, Extract<Value, Input>>
  : Input extends Opaque
    ? Input
    : Input extends readonly (infer Element)[]
      ? Element[] extends Input
        ? Input extends unknown[]
          ? WithBrands<Element, FieldOf<Value, number>>[]
          : readonly WithBrands<Element, FieldOf<Value, number>>[]
        : FieldsWithBrands<Input, Value>
      : Input extends object
        ? FieldsWithBrands<Input, Value>
        : Input

type FieldsWithBrands<Input, Value> = {
  [Field in keyof Input]: WithBrands<Input[Field], FieldOf<Value, Field>>
}

type FieldOf<Value, Field> = Value extends object ? Value[Field & keyof Value] : never

/** A condition on `keyof` would make the types of `rotunda` and `rotunda-client` incompatible. */
type OnlyBrand<Bare, Branded> = [Branded] extends [never]
  ? Bare
  : Branded extends object
    ? Bare & Partial<Omit<Branded, keyof Bare>>
    : Bare

/**
 * An object or array whose parts each have the schema's input type or its output type. With a narrower condition,
 * TypeScript would take this type of `rotunda` and that of `rotunda-client` for incompatible.
 */
export type Mixed<Value, Input> = Input extends object
  ? Value extends readonly unknown[]
    ? number extends Value['length']
      ? // A mapped array is resolved at once, which never ends for a recursive type such as that of z.json().
        readonly Writable<Value[number], Input[number & keyof Input]>[]
      : MixedFields<Value, Input>
    : MixedFields<Value, Input>
  : never

type MixedFields<Value, Input> = {
  [Field in keyof Value]: Writable<Value[Field], Input[Field & keyof Input]>
}

/** What a write takes: the value as reads give it, or the input of the bucket's schema. */
export type Writable<Value, Input> = Value | Input | Mixed<Value, Input>
