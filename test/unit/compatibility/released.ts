/** The files that a released version wrote or was given, from `test/fixtures`. */
import { join } from "node:path"

export const released = join(import.meta.dirname, "../../fixtures/0.1.0")

export const checksumAdvice = "a new key must be `optional` or `withOmittedDefault`, so that checksums stay"
