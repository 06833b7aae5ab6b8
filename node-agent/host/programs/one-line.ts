/** What a program printed, as one line for people. */
export function asOneLine(printed: string): string {
  return printed
    .split("\n")
    .map((line) => line.trim())
    .filter((line) => line !== "")
    .join("; ")
}
