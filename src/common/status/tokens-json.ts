/** What a node reports about the API tokens of its clients. */

/** What a client has sent in place of its token. */
export const TOKEN_MISTAKES = {
  'no-bearer': 'a token without "Bearer" before it',
  wrapped: 'a token with quotes or other text around it',
  placeholder: 'an empty token, or a word such as "undefined"',
} as const

export type TokenMistake = keyof typeof TOKEN_MISTAKES

export interface TokensJson {
  /** Tokens in use that expire soon, or have expired. */
  readonly expiring: readonly {
    readonly id: string
    readonly name: string
    readonly leftSeconds: number
    /** A client has sent it in the last minute, after its expiry. */
    readonly isRefused: boolean
  }[]
  /** Those of the last minute, each with the latest client's address. */
  readonly mistakes: readonly { readonly mistake: TokenMistake; readonly from: string }[]
}
