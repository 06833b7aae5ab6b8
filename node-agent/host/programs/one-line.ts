/** Joins a command's output into one line for a message. */
export function asOneLine(printed: string): string {
  return printed
    .split("\n")
    .map((line) => line.trim())
    .filter((line) => line !== "")
    .join("; ")
}
