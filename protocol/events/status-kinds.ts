/** Incidents that no event ends. They last while a site lists a problem of their kind. */
import { millis } from "../units.ts"
import { happens, opens } from "./entry.ts"

export const seeStatus = "Run `quorumbeat status`, which gives the reason and the next step."
const day = millis(86_400_000)

export const statusKinds = {
  // For problems that no other incident explains.
  "site-degraded": opens("warning", "site", "is not healthy", { advice: seeStatus, forMs: millis(20_000) }),
  "receivers-differ": opens("warning", "site", "has nodes that cannot share their alert receivers", {
    advice: "A node may be unable to page while the witness is unreachable. `quorumbeat status` says why.",
  }),
  "node-outdated": opens("critical", "node", "is outdated and may not run services", {
    advice:
      "Its machine was probably restored from a backup, and the other nodes may be running the services. `quorumbeat status` on that node gives the steps.",
    manual: "how-to/recover/node.md#a-machine-was-restored-from-a-backup-or-reverted-to-a-snapshot",
  }),
  "restart-blocked": opens("warning", "node", "has an agent that will not start again", {
    advice:
      "Do not restart the agent or its machine yet. `quorumbeat status` there names the file to repair.",
  }),
  // Also an event, so that a witness that reads no lists of problems pages for it.
  "health-port-unbound": happens("warning", "node", "cannot listen on a health port", {
    advice: "Load balancers send no clients to this node. Free the port, or change `health_port`.",
  }),
  "profile-unsuited": opens("warning", "node", "does not suit its timing profile", {
    advice: "Healthy services may be interrupted. `quorumbeat status` on that node says what it lacks.",
  }),
  "service-impaired": opens("warning", "service", "has a fault on one of its nodes", { advice: seeStatus }),
  "service-full": opens("critical", "service", "has no space left for its data", {
    advice: "Writes fail, or are about to. Free up space, or enlarge the disk or the mirror (`size_mb`).",
  }),
  "service-unreachable": opens("critical", "service", "is running, but clients cannot reach it", {
    advice: "Check the owner's firewall and routes. `quorumbeat status` gives the reason.",
    manual: "how-to/set-up/clients.md#nodes-that-clients-cannot-reach",
  }),
  "standby-unreachable": opens("warning", "service", "has a node on which clients could not reach it", {
    advice: "Check that node's firewall and routes. `quorumbeat status` gives the reason.",
    manual: "how-to/set-up/clients.md#nodes-that-clients-cannot-reach",
  }),
  "pointer-unverified": opens("warning", "service", "has a secondary name server that does not answer", {
    advice: "That server may give clients an old address. `quorumbeat status` names it.",
    manual: "how-to/set-up/clients.md#secondary-servers",
  }),
  "wan-drops-frames": opens("warning", "cluster", "has a path between sites that drops large frames", {
    advice:
      "Raise the path's MTU to at least 1280. `quorumbeat ping NODE` finds the largest frame that passes.",
  }),
  "sites-disagree": opens("warning", "cluster", "has sites with different configurations", {
    advice: seeStatus,
  }),
  "change-unfinished": opens("warning", "site", "has an unfinished configuration change", {
    advice: seeStatus,
    forMs: millis(600_000),
  }),
  "standby-forgotten": opens("warning", "node", "is still in standby", {
    advice: "It takes over no service. If the work is done, run `quorumbeat node online NODE`.",
    forMs: day,
  }),
  "maintenance-forgotten": opens("warning", "site", "is still in maintenance", {
    advice: "Its services do not fail over. If the work is done, run `quorumbeat maintenance off`.",
    forMs: day,
  }),
  "service-maintenance-forgotten": opens("warning", "service", "is still in maintenance", {
    advice: "It does not fail over. If the work is done, run `quorumbeat maintenance off SERVICE`.",
    forMs: day,
  }),
}
