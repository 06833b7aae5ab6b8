/** Reads YAML as the Compose tools do, which accept more than the standard allows. */
import { binaryTag, CORE_SCHEMA, loadAll, mergeTag, YAMLException } from "js-yaml"

const schema = CORE_SCHEMA.withTags(mergeTag, binaryTag)

/**
 * Throws an error that names the line if the text is not YAML.
 *
 * Compose does not care how far a line within brackets or quotes is indented, and many files have a closing
 * bracket right below its key. js-yaml refuses such a line, so it is indented here. That does not change
 * its meaning.
 */
export function documentsIn(text: string): readonly unknown[] {
  const lines = text.split(/\r\n?|\n/)
  const indentation = " ".repeat(lines.reduce((longest, line) => Math.max(longest, line.length), 0))
  for (;;) {
    try {
      return loadAll(lines.join("\n"), { schema })
    } catch (cause) {
      if (!(cause instanceof YAMLException) || cause.reason !== "deficient indentation") throw cause
      const index = cause.mark?.line ?? -1
      const line = lines[index]
      if (line === undefined || line.startsWith(indentation)) throw cause
      lines[index] = indentation + line
    }
  }
}
