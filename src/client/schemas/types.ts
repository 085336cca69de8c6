/** The types of writes through a schema. `Value` is the schema's output, and `Input` its input. */

/** `never` if there is no schema, or it does not declare its input. */
export type Declared<Input> = unknown extends Input ? never : Input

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
