/**
 * Recognizes the errors with which Cloudflare refuses a Durable Object once a limit of the account is reached
 * (SPEC W17.6). They have no code, and their texts may change. Nodes back off after unknown errors too.
 */

/** The limit that the error names, for example `rows written`. `undefined` for any other error. */
export function exceededLimit(error: unknown): string | undefined {
  const [, daily, cap] =
    /Exceeded (?:allowed ([a-z ]{1,40}) in Durable Objects free tier|the account.s (spending cap))/i.exec(
      String(error),
    ) ?? []
  return daily ?? cap
}
