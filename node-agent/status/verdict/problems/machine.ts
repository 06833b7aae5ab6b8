/** Problems of one node's machine: its clocks, disks, files and firewall. */
import { command, remedy } from "../../../../protocol/remedy.ts"
import type { ClockFault, FileFault } from "../../../core/ring/conditions.ts"
import { cannotStoreText } from "../../../core/ticket/reports/disks.ts"
import { savedGateRemedy } from "../advice/saved-gate.ts"
import {
  type Detailed,
  entry,
  noIncident,
  type OfNode,
  type OfService,
  pages,
  pagesOneOf,
  type Target,
} from "./entry.ts"
import { theNode, thisNode } from "./targets.ts"

type CheckResults = { check: string; nodes: readonly string[] }

const testWatchdog = command("quorumbeat node test-watchdog")
const repairDisk = "Free some space, or repair the disk."

export const machineProblems = {
  "clock-fault": entry<Detailed & { cause: ClockFault | undefined }>({
    means: "A clock that measures leases is wrong.",
    severity: "warning",
    text: ({ detail }) => detail,
    fix: () => command("quorumbeat explain clock-rate-off"),
    paging: pagesOneOf(["clock-adjusted-too-far", "clock-rate-off"], (data, status) => ({
      ...thisNode(data, status),
      kind: data.cause,
    })),
  }),
  "file-fault": entry<Detailed & { cause: FileFault | undefined }>({
    means: "The node cannot write its ring key, lease files or state.",
    severity: "warning",
    text: ({ detail }) => detail,
    fix: () => repairDisk,
    paging: pagesOneOf(["file-unusable", "lease-file-failed", "state-file-failed"], (data, status) => ({
      ...thisNode(data, status),
      kind: data.cause,
    })),
  }),
  "disk-full": entry<OfNode>({
    means: "The disk of a state directory is full.",
    severity: "warning",
    text: ({ node }) => `the disk of ${node}'s state directory is full`,
    fix: () => repairDisk,
    paging: pages("machine-fault", theNode),
  }),
  "disk-failing": entry<OfNode>({
    means: "Another member cannot store its state.",
    severity: "warning",
    text: ({ node }) => cannotStoreText(node),
    fix: () => repairDisk,
    paging: pages("state-file-failed", theNode),
  }),
  "key-outdated": entry<OfNode & { file: string }>({
    means: "The node's key file has a key that was replaced.",
    severity: "warning",
    text: ({ file }, from) =>
      `${file} is no longer the key of ${from.node}, so its agent will not start again`,
    fix: ({ node }) =>
      remedy`Restore the current key. Or stop the agent, empty its configuration and state directories, and run on another node: ${command(`quorumbeat invite --replace ${node}`)}`,
    paging: pages("restart-blocked", thisNode),
  }),
  "profile-unsuited": entry<Detailed & { step: string }>({
    means: "The machine does not suit the profile `fast`.",
    severity: "warning",
    text: ({ detail }) => `the profile fast may interrupt healthy services: ${detail}`,
    fix: ({ step }) => `${step}, or use the profile industrial.`,
    paging: pages("profile-unsuited", thisNode),
  }),
  "gate-missing": entry<Detailed>({
    means: "The node has lost its gate.",
    severity: "warning",
    text: ({ detail }) => `the gate is missing, ${detail}`,
    fix: () => command("quorumbeat explain gate-missing"),
    paging: pages("gate-missing", thisNode),
  }),
  "gate-saved": entry<OfNode & { file: string; isListing: boolean }>({
    means: "A saved firewall contains the gate's tables.",
    severity: "warning",
    text: ({ node, file }) =>
      `the saved firewall of ${node} contains the gate's tables and may fail to load: ${file}`,
    fix: ({ node, file, isListing }) => `On ${node}: ${savedGateRemedy({ file, isListing })}`,
    paging: pages("saved-firewall-has-gate", theNode),
  }),
  "watchdog-untested": entry<{ nodes: readonly string[] }>({
    means: "A watchdog has not reset its machine in a test. This is only listed under `warnings`.",
    severity: "warning",
    text: ({ nodes }) => `the watchdog is untested on ${nodes.join(", ")}`,
    fix: () => remedy`Let it reset one node at a time. Run there: ${testWatchdog}`,
    paging: noIncident("because the watchdog still fences", ({ nodes }) =>
      nodes.map((node) => theNode({ node })),
    ),
  }),
  "watchdog-test-failed": entry<OfNode>({
    means: "A watchdog did not reset its machine in a test.",
    severity: "warning",
    text: ({ node }) => `the watchdog of ${node} did not reset the machine in its test`,
    fix: ({ node }) =>
      remedy`Enable the reset in the firmware or hypervisor, or use another device. Then run on ${node}: ${testWatchdog}`,
    paging: pages("watchdog-failed", theNode),
  }),
  "watchdog-shared": entry<OfNode>({
    means: "systemd is set to feed the agent's watchdog.",
    severity: "warning",
    text: ({ node }) =>
      `systemd on ${node} has RuntimeWatchdogSec, and would feed the watchdog of a killed agent`,
    fix: ({ node }) =>
      remedy`On ${node}, set RuntimeWatchdogSec=0 in systemd's system.conf, and run: ${command("systemctl daemon-reexec")}`,
    paging: pages("machine-fault", theNode),
  }),
  "health-port-unbound": entry<OfNode & OfService & Detailed & { port: number }>({
    means: "The node cannot listen on a health port.",
    severity: "warning",
    text: ({ service, node, detail }) =>
      `load balancers cannot check service ${service} on ${node}: ${detail}`,
    fix: ({ port }) => `Stop the program that \`ss -ltnp sport = ${port}\` shows, or change health_port.`,
    paging: pages("health-port-unbound", thisNode),
  }),
  "check-failing": entry<CheckResults & { output: string | undefined }>({
    means: "A health check fails.",
    severity: "warning",
    text: ({ check, nodes, output }) =>
      `check ${check} fails on ${nodes.join(", ")}${output ? `: ${output}` : ""}`,
    fix: () => "Repair what the check looks at. It passes again automatically.",
    paging: pagesOneOf(["check-failing"], (data) =>
      checksOn(data).map((target) => ({ ...target, kind: "check-failing" as const })),
    ),
  }),
  "check-pending": entry<CheckResults>({
    means: "A health check has not passed yet.",
    severity: "warning",
    text: ({ check, nodes }) => `check ${check} has not passed on ${nodes.join(", ")} yet`,
    paging: noIncident("because the check is about to pass or fail", checksOn),
  }),
}

function checksOn({ check, nodes }: CheckResults): readonly Target<never>[] {
  return nodes.map((node) => ({ subject: `${node}/${check}`, node }))
}
