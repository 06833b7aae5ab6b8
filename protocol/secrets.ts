/** Recognises a secret that was typed in the wrong place, so that the refusal does not repeat it. */

/** Part of the name of a key, option or variable that holds a secret. */
export const secretWord =
  /pass(?!ive|through)|pwd|secret|token|credential|community|bearer|authorization|(?:^|[^a-z])(?:pw|pin|psk|kg)(?![a-z])|keys?(?![a-z])/i

/** Errs towards yes, because a refusal also names the line. A valid name or a plain path is never one. */
export function mayBeSecret(text: string): boolean {
  const start = text.slice(0, 200)
  if (/^(serial:|disk:)?\/[\w./:,-]*$/.test(start)) return false
  // The path or query of a webhook's URL is its password.
  if (/:\/\/[^/?#]*[/?#]./.test(start) || /:.*@/s.test(start)) return true
  if (/[=:\s]/.test(start) && secretWord.test(start)) return true
  return (start.match(/[\w+/-]{32,}/g) ?? []).some((run) => /[\dA-Z]/.test(run))
}

/** An invitation, token or credential of Quorumbeat, or the login or query of a URL. */
const secretPart = /\bqb(?:w\d\.|q?1|_)[\w-]{32,}|(?<=:\/\/)\S+@|\?\w+=\S+/g

/** Hides in `text` the secrets that the words of a command line contain. */
export function withoutSecretsOf(words: readonly string[], text: string): string {
  return words
    .flatMap((word) => word.match(secretPart) ?? [])
    .reduce((rest, secret) => rest.replaceAll(secret, secret.endsWith("@") ? "[hidden]@" : "[hidden]"), text)
}
