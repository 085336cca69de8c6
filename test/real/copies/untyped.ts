/** What a driver or a node answers. These tests compare it as it comes. */
// biome-ignore lint/suspicious/noExplicitAny: its shape is what is tested
export type Untyped = any
