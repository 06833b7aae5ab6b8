/** Shows the names that users have chosen, in a form that they can paste into a statement. Pure. */

/**
 * `json` is a JSON string with SQL in which `quote_ident` has quoted the names. A name with a control
 * character gets Unicode escapes, because the status has one line for each problem.
 */
export function shownName(json: string): string {
  const sql: string = JSON.parse(json)
  return sql.replace(/"(?:[^"]|"")*"/g, (name) =>
    /\p{C}/u.test(name) ? `U&${name.replaceAll("\\", "\\\\").replace(/\p{C}/gu, escaped)}` : name,
  )
}

function escaped(character: string): string {
  return `\\+${(character.codePointAt(0) ?? 0).toString(16).padStart(6, "0")}`
}
