/** `quorumbeat witness accept`: trusts a witness that was restored or set up again (SPEC W6, W23). */

import { restored } from "../../core/quorum/witness-trouble.ts"
import { warn } from "../../host/output.ts"
import { downNodes } from "../../status/preview/site-model.ts"
import { confirmation, confirmed, coreAction, hasTerminal } from "../operator/action.ts"

export const accept = coreAction({
  summary: "make the cluster trust the current witness after it was restored or set up again",
  about: `First make sure that the old witness is no longer running, and that every unreachable node is off or has
the same configuration version. Otherwise services may run twice.`,
  options: confirmation,
  async command(_, status, { yes }) {
    const { peers, witness, configuration, services } = await status()
    if (services.some(({ reason_code }) => reason_code === "configuration-outdated")) {
      const risk =
        "the witness knows a newer configuration than this node. Services will start here, " +
        "and will run twice unless all nodes of that configuration are off"
      if (yes) warn(risk)
      else await confirmed(risk)
    }
    if (witness.memo_refused && !yes)
      await confirmed(
        "this discards what other nodes decided without this one: commands and acknowledged writes may be lost",
      )
    const absent = downNodes({ peers })
    if (absent.length > 0 && !yes) {
      const risk =
        `this node does not reach ${absent.join(", ")}. Services will run twice unless each such node is off, ` +
        `or also has configuration version ${configuration.version}`
      // Scripts for earlier releases pass no --yes.
      if (hasTerminal() || witness.reason === restored) await confirmed(risk)
      else warn(risk)
    }
    return { kind: "witness-accept" }
  },
})
