/** Reads YAML as the Compose tools do, which accept more than the standard allows. */
import { binaryTag, CORE_SCHEMA, loadAll, mergeTag, omapTag, pairsTag, setTag, YAMLException } from "js-yaml"

const schema = CORE_SCHEMA.withTags(mergeTag, binaryTag, omapTag, pairsTag, setTag)

/** Throws an error that names the line if the text is not YAML. */
export function documentsIn(text: string): readonly unknown[] {
  const lines = text.split(/\r\n?|\n/)
  const indentation = " ".repeat(lines.reduce((longest, line) => Math.max(longest, line.length), 0))
  for (;;) {
    try {
      return loadAll(lines.join("\n"), { schema })
    } catch (cause) {
      if (!(cause instanceof YAMLException) || cause.mark === undefined) throw cause
      const line = mended(lines[cause.mark.line] ?? "", cause.mark.column, cause.reason, indentation)
      if (line === undefined) throw cause
      lines[cause.mark.line] = line
    }
  }
}

/** Adds the white space that js-yaml insists on and Compose does not. The line keeps its meaning. */
function mended(line: string, column: number, reason: string, indentation: string): string | undefined {
  // A line within brackets or quotes, such as a closing bracket right below its key.
  if (reason === "deficient indentation") return line.startsWith(indentation) ? undefined : indentation + line
  const [before, after] = [line.slice(0, column), line.slice(column)]
  return after.startsWith("#") && /["',[\]{}]$/.test(before) ? `${before} ${after}` : undefined
}
