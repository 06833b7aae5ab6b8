/** The random id by which the witness tells this machine from others with its node id (SPEC QD20). */
import { randomBytes } from "node:crypto"
import { existsSync, readFileSync } from "node:fs"
import { join } from "node:path"
import { replaceFileNow } from "../../host/files/replace.ts"
import type { AgreementPlace } from "./agreement.ts"

/** Stores a new id if the file is missing or damaged. Throws the error of `node:fs`. */
export function machineId({ stateDirectory, enrolment, node }: AgreementPlace): string {
  const path = join(stateDirectory, `${enrolment.cluster}-${node}.machine`)
  const stored = existsSync(path) ? readFileSync(path, "utf8").trim() : ""
  if (/^[0-9a-f]{32}$/.test(stored)) return stored
  const id = randomBytes(16).toString("hex")
  replaceFileNow(path, `${id}\n`, { mode: 0o600, survives: "replacement" })
  return id
}
