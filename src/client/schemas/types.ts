/** The types of writes through a schema. `Value` is the schema's output, and `Input` its input. */

/** `never` if there is no schema, or it does not declare its input. */
export type Declared<Input> = unknown extends Input ? never : Input

/** An object whose fields each have the schema's input type or its output type. */
export type Mixed<Value, Input> = Input extends readonly (infer Element)[]
  ? Value extends readonly (infer Shown)[]
    ? readonly Writable<Shown, Element>[]
    : never
  : Input extends Record<string, unknown>
    ? {
        [Field in keyof Value]: Field extends keyof Input
          ? Writable<Value[Field], Input[Field]>
          : Value[Field]
      }
    : never

/** What a write takes: the value as reads give it, or the input of the bucket's schema. */
export type Writable<Value, Input> = Value | Input | Mixed<Value, Input>
