/** The region of a cluster's witness, for the commands that register a cluster. */
import { oneLine } from "../../../protocol/printable.ts"
import { locations } from "../../../protocol/witness/place.ts"
import { failure } from "../../host/output.ts"
import { placeNote, type RequestedPlace } from "../../host/witness/registration.ts"
import type { Options } from "../command-line/description.ts"

export const locationOption = {
  location: {
    value: "REGION",
    about:
      `where Cloudflare creates the cluster's witness (${Object.keys(locations).join(", ")}). Choose a region ` +
      "that has no site. Default: near this computer",
  },
} as const satisfies Options

/** `answer` is the witness's response to a registration. Fails if the data is in the wrong jurisdiction. */
export function warnOfPlace(answer: string, requested: RequestedPlace): void {
  const note = placeNote(answer, requested)
  if (note?.kind === "failed") throw failure(note.text)
  if (note !== undefined) process.stderr.write(`${oneLine(note.text)}\n`)
}
