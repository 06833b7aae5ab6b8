/** What an operator should do about a problem, with the commands that a page sets apart. */

export interface Remedy {
  readonly fix: string
  /** The parts of `fix` that can be pasted into a shell, in their order. */
  readonly commands?: readonly string[] | undefined
}

export type Advice = Remedy | string

export function command(line: string): Remedy {
  return { fix: line, commands: [line] }
}

/** A template tag that keeps the commands of its values. */
export function remedy(words: TemplateStringsArray, ...values: readonly (Advice | undefined)[]): Remedy {
  const parts = values.map(fixOf)
  return {
    fix: words.map((each, index) => `${each}${parts[index]?.fix ?? ""}`).join(""),
    commands: parts.flatMap(({ commands = [] }) => commands),
  }
}

/** The fields of a problem that has this advice. */
export function fixOf(
  advice: Advice | undefined,
): Omit<Remedy, "fix"> & { readonly fix: string | undefined } {
  return typeof advice === "object" ? advice : { fix: advice }
}
