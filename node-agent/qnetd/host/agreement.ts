/** Stores the last known `nodelist` of the witness, so that a node can start without it (SPEC QD11). */
import { join } from "node:path"
import * as v from "valibot"
import { parseJsonAs } from "../../../protocol/json.ts"
import { replaceFileNow } from "../../host/files/replace.ts"
import { readOptional } from "../../host/kernel/optional-files.ts"
import type { VoteState } from "../vote/state.ts"
import type { Enrolment } from "./enrolment.ts"

export type Agreement = Pick<VoteState, "configuration" | "agreed">

export interface AgreementPlace {
  readonly stateDirectory: string
  readonly enrolment: Enrolment
  readonly node: number
}

const fileSchema = v.object({
  witness: v.string(),
  version: v.number(),
  checksum: v.string(),
  agreed: v.optional(v.array(v.number())),
})

/** The configuration is the stored one or the token's, whichever is newer. */
export function readAgreement(place: AgreementPlace): Agreement {
  const { enrolment } = place
  // Without a valid file, the node agrees on nothing until the witness has answered.
  const file = parseJsonAs(fileSchema, readOptional(pathOf(place)))
  const stored = file?.witness === enrolment.witness ? file : undefined
  const { version, checksum } =
    stored !== undefined && stored.version >= enrolment.version ? stored : enrolment
  return { configuration: { version, checksum }, agreed: stored?.agreed }
}

/** Throws the error of `node:fs`. */
export function storeAgreement(place: AgreementPlace, { configuration, agreed }: Agreement): void {
  const { version, checksum } = configuration
  const text = JSON.stringify({ witness: place.enrolment.witness, version, checksum, agreed })
  replaceFileNow(pathOf(place), `${text}\n`, { mode: 0o600, survives: "replacement" })
}

function pathOf({ stateDirectory, enrolment, node }: AgreementPlace): string {
  return join(stateDirectory, `${enrolment.cluster}-${node}.nodelist`)
}
