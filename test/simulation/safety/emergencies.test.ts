/** The emergencies that catch the removal of a rule of `quorum force`, played on the unchanged source. */
import { expect, test } from "vitest"
import { playEmergency } from "../force/emergency.ts"
import { forceMutations } from "../force/mutations.ts"

test.each(forceMutations.filter(({ shown }) => shown.by === "emergency"))(
  "[FQ3] [FQ4] [FQ6] [FQ10] nothing breaks in the emergency of $name",
  ({ shown }) => {
    expect(shown.by === "emergency" && playEmergency(shown.emergency)).toBeUndefined()
  },
)
