/** The actions of `quorumbeat witness` with which its operator issues, lists and revokes invitations. */

import { exitStatus, succeeded } from "../../host/output.ts"
import { answers } from "../../host/witness/answers.ts"
import { callWitness, readWitness } from "../../host/witness/api.ts"
import { credentialId, requestInvitation } from "../../host/witness/invitation.ts"
import { timeText } from "../../status/verdict/words.ts"
import { action } from "../command-line/description.ts"
import { noteChange } from "../command-line/outcome.ts"
import { aligned } from "../table.ts"
import { accessOptions, findOperator } from "./client.ts"
import { invitationNote, readInvitation } from "./invitation-input.ts"
import { withPublicUrl } from "./own.ts"

export const invitationActions = {
  invite: action({
    summary: "print an invitation, with which one cluster can use the witness",
    about: `Prints an invitation: one word with the witness's URL and key, and a secret. It works once: the first machine that
uses it gets an admin credential for one cluster at the witness. It grants nothing on the nodes. With CLUSTER, it is valid only
for the cluster of that name, which may already be registered.`,
    words: ["[CLUSTER]"],
    options: {
      days: { value: "N", range: [1, 365], default: "7", about: "time until it expires, unless it is used" },
      "public-url": {
        value: "URL",
        about:
          "for a witness on this machine: the URL for the invitation, if nodes reach it under another one",
      },
      ...accessOptions,
    },
    changes: true,
    examples: ["witness invite", "witness invite office"],
    async run({ words: [cluster], values, show, isJson }) {
      const operator = withPublicUrl(findOperator(values), values["public-url"])
      const invitation = succeeded(await requestInvitation(operator, cluster, values.days))
      if (operator.localUrl !== undefined && values["public-url"] === undefined)
        process.stderr.write(
          `Nodes will use ${operator.url}. If they cannot reach that, pass --public-url URL.\n`,
        )
      show({ invitation }, () => invitation)
      if (!isJson && process.stdout.isTTY)
        process.stderr.write(
          `\nKeep it secret, and use it within ${values.days} d:\n${aligned(uses).join("\n")}\n`,
        )
      return exitStatus.done
    },
  }),
  invitations: action({
    summary: "list the invitations that have not been used",
    options: accessOptions,
    json: "document",
    async run({ values, show }) {
      const call = { method: "GET", path: "/v1/invitations" } as const
      const answer = succeeded(await readWitness(findOperator(values), call, answers.invitations))
      const rows = answer.invitations.map(({ id, cluster, expires_at_ms: at }) => [
        id,
        cluster ?? "(any new one)",
        timeText(at),
      ])
      show(answer, () =>
        rows.length === 0 ? "no unused invitations" : aligned([["ID", "CLUSTER", "EXPIRES"], ...rows]),
      )
      return exitStatus.done
    },
  }),
  revoke: action({
    summary: "revoke an invitation, used or not. Its cluster keeps the witness's vote",
    words: ["INVITATION"],
    notes: `${invitationNote} Here it may also be the invitation's id.`,
    options: accessOptions,
    changes: true,
    async run({ words: [word], values, show }) {
      const id = /^[0-9a-f]{8}$/.test(word) ? word : credentialId((await readInvitation(word)).credential)
      const call = { method: "DELETE", path: `/v1/invitations/${id}` } as const
      const answer = succeeded(await callWitness(findOperator(values), call))
      noteChange(Object(answer).changed !== false)
      show(answer, () => `invitation ${id} is revoked`)
      return exitStatus.done
    },
  }),
}

const uses = [
  ["", "quorumbeat init INVITATION", "on the first node of a new cluster"],
  ["", "quorumbeat witness add INVITATION", "on a node of a running cluster without a witness"],
  [
    "",
    "quorumbeat witness login INVITATION",
    "on any computer, for commands such as `quorumbeat alerts list`",
  ],
]
