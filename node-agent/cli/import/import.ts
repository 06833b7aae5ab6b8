/** `quorumbeat import`: makes a draft of `cluster.toml` from the files of another product, and applies it. */
import { command } from "../command-line/parse.ts"
import { applyDraft } from "./apply.ts"
import { fromHeartbeat } from "./heartbeat/action.ts"
import { fromKeepalived } from "./keepalived/action.ts"
import { fromPacemaker } from "./pacemaker/action.ts"

export const importCommand = command("import", {
  summary: "move over from keepalived, Pacemaker or Heartbeat",
  about: `Reads the configuration of keepalived, Pacemaker or Heartbeat, writes a draft of cluster.toml, and lists every setting as
kept, changed, lost or refused. It copies no password and runs no script. For the nodes a and b, the whole move is:

  on a:     quorumbeat import keepalived a=a/keepalived.conf b=b/keepalived.conf
  on a:     quorumbeat init INVITATION --draft draft.toml --node a
  on b:     quorumbeat join TOKEN --node b --link ADDRESS
  on both:  systemctl enable --now quorumbeat
  on a:     quorumbeat import apply draft.toml

Up to here the new cluster has no services, and runs beside the old one. The cut-over is:

  on both:  systemctl disable --now keepalived && systemctl mask keepalived
  on a:     quorumbeat import apply draft.toml --yes`,
  exitStatus:
    "0 the draft is complete; 1 it lacks what depends on a refused setting; 2 usage error or unreadable input, and no draft.",
  actions: {
    keepalived: fromKeepalived,
    pacemaker: fromPacemaker,
    heartbeat: fromHeartbeat,
    apply: applyDraft,
  },
})
