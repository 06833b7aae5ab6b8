/** The options of a section: their help, and which values they accept. */

export interface Option {
  /** The placeholder in the help. A flag has none. */
  readonly value?: string
  readonly about: string
  /** `undefined`: the value is accepted. */
  readonly problemOf?: (text: string) => string | undefined
}

export function countOption(about: string, min = 1): Option {
  const problemOf = (text: string): string | undefined =>
    /^\d+$/.test(text) && Number(text) >= min ? undefined : `needs a whole number from ${min}, not "${text}"`
  return { value: "N", about, problemOf }
}

export function listOption(about: string, choices: readonly string[]): Option {
  const problemOf = (text: string): string | undefined => {
    const unknown = text.split(",").find((each) => !choices.includes(each))
    return unknown === undefined ? undefined : `has no "${unknown}"; choose from ${choices.join(", ")}`
  }
  return { value: "LIST", about, problemOf }
}

export function helpOf(options: Readonly<Record<string, Option>>, indent: string): readonly string[] {
  return Object.entries(options).map(([name, { value, about }]) => {
    return `${indent}${`--${name}${value === undefined ? "" : `=${value}`}`.padEnd(17)}${about}`
  })
}
