/** Lists and capitals in sentences. */

/** `a, b and c`. */
export function inWords(names: readonly string[], joint = "and"): string {
  return names.length < 2 ? names.join("") : `${names.slice(0, -1).join(", ")} ${joint} ${names.at(-1)}`
}

/** `a, b and 5 more`. */
export function firstFew(names: readonly string[], max: number): string {
  return names.slice(0, max).join(", ") + (names.length > max ? ` and ${names.length - max} more` : "")
}

export function upperFirst(text: string): string {
  return `${text.slice(0, 1).toUpperCase()}${text.slice(1)}`
}
