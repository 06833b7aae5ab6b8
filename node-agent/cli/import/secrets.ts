/** Recognises the parameters of a resource that may hold a password. */
import { secretWord } from "../../../protocol/secrets.ts"
import { secretUrl } from "./draft.ts"
import { wordsOf } from "./values.ts"

/** Errs towards yes, because a parameter that is left out is named, and a password that is copied is not. */
export function looksSecret(name: string, value: string): boolean {
  // `cibsecret` leaves this in place of the value.
  if (value === "lrm://" || secretUrl.test(value)) return true
  const isPath = /^\/[\w./-]*$/.test(value)
  if (secretWord.test(name) || /^auth./i.test(name)) return !(isPath && /file|path|dir|script/i.test(name))
  if (isPath) return false
  const hasLogin = wordsOf(value).some((word) => /[:/]/.test(word.slice(0, word.lastIndexOf("@") + 1)))
  const hasOption = /(?:^|\s)(?:-[pPaw] ?[^\d\s/-]|(?:-[uU]|--user)[ =]?[\w.-]{1,64}[:%])/.test(value)
  return hasLogin || hasOption || (/[=:\s]|^-/.test(value) && secretWord.test(value))
}
