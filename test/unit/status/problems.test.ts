/** The catalogue of problems. `RECORD=1` writes its table into docs/reference/status.md. */

import { expect, it } from "vitest"
import { replicasTable } from "../../../node-agent/cli/status/screen.ts"
import { writesMissing } from "../../../node-agent/core/step/replica.ts"
import type { StatusAnswer } from "../../../node-agent/status/report/answer.ts"
import { statusOf } from "../../../node-agent/status/report/status.ts"
import { faultsIn } from "../../../node-agent/status/verdict/faults.ts"
import {
  type ClusterFinding,
  type DataOf,
  type ProblemCode,
  problemOf,
  problems,
} from "../../../node-agent/status/verdict/problems/catalogue.ts"
import { bySubject } from "../../../node-agent/status/verdict/problems/open.ts"
import { shortened } from "../../../node-agent/status/verdict/shortened.ts"
import { judge } from "../../../node-agent/status/verdict/verdict.ts"
import { nodeId, wallTime } from "../../../protocol/units.ts"
import { fromElsewhere } from "../../../protocol/verdict.ts"
import { emptyWatch, fingerprintOf } from "../../../worker/cluster/watch/sites.ts"
import { configOf } from "../../support/layouts.ts"
import { code, expectGenerated, tableOf } from "../../support/pages/generated.ts"
import { at, nodeInView } from "../core/node-builder.ts"

/** As n1 sees it: n2 is a member at north, and south with n3 and n4 is silent. */
const seen = statusOf(nodeInView(configOf("2x2"), [1, 2]), at(1200))
const status = { ...seen, cluster: "shop", witness: { ...seen.witness, id: "0a1b2c3d" } }

const common = { node: "n2", self: "n1", site: "south", service: "web", detail: "it broke", file: "/etc/a" }
type Case<Code extends ProblemCode> = readonly [
  incidents: string,
  Omit<DataOf<Code>, keyof typeof common> & Partial<DataOf<Code>>,
]

const cases: { readonly [Code in ProblemCode]: Case<Code> } = {
  "agent-hangs": ["node-down n1 own", { ageMs: 9000 }],
  "start-held": ["node-down n1 own", { hold: { kind: "other-machine", detail: "machine id" } }],
  "seems-removed": ["witness-unreachable n1 own", {}],
  "added-node-heard": ["node-outdated n1 own", { id: 2, version: 3 }],
  "record-outdated": ["node-outdated n1 own", { peer: "n2" }],
  "no-ring": ["- n1 own", { membership: "gather" }],
  "no-quorum": ["voice-lost north", {}],
  "quorum-forced": ["quorum-forced north", { off: ["n3"], isHere: true, mayRunTwice: false }],
  "ticket-lost": ["mandate-lost main/north", { ticket: "main", isCertain: true }],
  "not-running": ["service-stop-failed web", { state: "failed", reason: undefined }],
  "down-at-site": ["- web", {}],
  "pending-at-site": ["- web", {}],
  unable: ["service-unable web", { cause: "no-carrier" }],
  impaired: ["service-impaired web", { cause: "rp-filter" }],
  "left-behind": ["service-impaired web", { companion: "db" }],
  incomplete: ["service-incomplete web", { cause: "preferred-failed" }],
  "minor-stop-failed": ["service-stop-failed web", { cause: "resource-stuck" }],
  "clone-broken": ["service-unable web", { cause: "stopped" }],
  "pointer-wrong": ["pointer-wrong web", { pointer: "dns" }],
  "pointer-pending": ["- web planned", {}],
  "pointer-unverified": ["pointer-unverified web own", { pointer: "dns" }],
  "pointer-unable": ["pointer-unable web", { pointer: "dns" }],
  unreachable: ["service-unreachable web", {}],
  "standby-unreachable": ["standby-unreachable web", {}],
  "fencing-fault": ["- web", {}],
  threat: [
    "- web planned, - db planned",
    { losses: ["n1"], services: ["web", "db"], reason: "why", losesWrites: false, isByStandby: true },
  ],
  "dual-active": ["dual-active web", {}],
  "stop-failed": ["service-stop-failed web", {}],
  "came-back": ["service-stop-failed web", {}],
  "found-active": ["service-found-active web", {}],
  "maybe-active": ["service-impaired web", {}],
  "found-stopped": ["- web", {}],
  "unstopped-at-site": ["- web", {}],
  leftover: ["service-stop-failed web own", {}],
  "leftover-on-peer": ["- n2", {}],
  "primary-down": ["replica-fault web", { site: undefined }],
  "data-refused": ["service-down web", {}],
  "replica-note": ["writes-missing n2", { topic: writesMissing }],
  "writes-wait": ["service-waits web", { count: 1 }],
  "writes-stalled": ["service-stalled web", { witnessCounts: true }],
  "site-loss": ["- web planned", { cause: "standby" }],
  "node-absent": ["node-down n2", { state: "down", wasHeard: true }],
  "node-rejected": ["site-unreachable south", { node: "n3" }],
  "other-ring-key": ["site-unreachable south", { node: "n3" }],
  "other-configuration": ["node-down n2", { version: 3, ownVersion: 2 }],
  "wrong-address": ["link-down n1-n2 link 2 own", { link: 2, address: "10.0.0.9", expected: "10.0.0.2" }],
  "does-not-hear": ["node-down n2", {}],
  "heard-by-others": ["node-down n2", { others: ["n3"] }],
  "does-not-reach": ["node-down n2", { others: ["n3"] }],
  "node-flapping": [
    "node-flapping n2",
    { peers: ["n2"], either_end: false, breaks: 2, loss_percent: 30, held: true },
  ],
  "link-down": ["link-down n1-n2 link 1 own", { link: 1, isSpare: false }],
  "drops-large-frames": ["wan-drops-frames shop own", { node: "n3", link: "wan" }],
  "disk-link-fault": ["- n1 own", { link: 3, address: "disk:/dev/sdb", cause: "slow" }],
  "site-silent": ["site-unreachable south", { peer: "n3" }],
  "site-does-not-hear": ["- south", {}],
  "path-cut": ["- witness", { to: "witness" }],
  "witness-unreachable": ["witness-unreachable n1 own", { cause: "timeout" }],
  "witness-refuses": ["witness-unreachable n1 own", { cause: "unknown-key" }],
  "no-uplink": ["witness-unreachable n2", {}],
  "refused-by-witness": ["witness-unreachable n2", {}],
  "witness-unconfirmed": ["- north", { state: "unknown" }],
  "witness-quarantined": ["witness-quarantined 0a1b2c3d", {}],
  "witness-unpinned": ["witness-quarantined 0a1b2c3d", {}],
  "witness-restored": ["witness-restored 0a1b2c3d", {}],
  "witness-ahead": ["- north", { ticket: "main" }],
  "memo-refused": ["witness-memo-refused n1", {}],
  "certificate-expiring": ["witness-certificate-expiring n1 own", {}],
  "node-copied": ["node-copied n2", {}],
  "clock-fault": ["clock-rate-off n1 own", { cause: "clock-rate-off" }],
  "file-fault": ["state-file-failed n1 own", { cause: "state-file-failed" }],
  "disk-full": ["machine-fault n2", {}],
  "disk-failing": ["state-file-failed n2", {}],
  "key-outdated": ["restart-blocked n1 own", {}],
  "profile-unsuited": ["profile-unsuited n1 own", { step: "Boot another kernel" }],
  "gate-missing": ["gate-missing n1 own", {}],
  "watchdog-untested": ["- n1, - n2", { nodes: ["n1", "n2"] }],
  "watchdog-test-failed": ["watchdog-failed n2", {}],
  "watchdog-shared": ["machine-fault n2", {}],
  "gate-saved": ["saved-firewall-has-gate n2", { isListing: true }],
  "health-port-unbound": ["health-port-unbound n1 own", { port: 8008 }],
  "check-failing": [
    "check-failing n1/disk, check-failing n2/disk",
    { check: "disk", nodes: ["n1", "n2"], output: "full" },
  ],
  "check-pending": ["- n2/disk", { check: "disk", nodes: ["n2"] }],
  "start-file-faulty": ["restart-blocked n1 own", { role: "ring-key" }],
  "optional-file-faulty": ["file-unusable n1 own", { role: "alerts" }],
  "local-data": ["- web", { paths: ["/var/lib/web"] }],
  "receivers-differ": ["receivers-differ north own", { peer: "n1" }],
  "direct-page-failing": ["receiver-failing phone own", { receiver: "phone" }],
  "node-standby": ["standby-forgotten n2 planned", {}],
  "site-maintenance": ["maintenance-forgotten north planned", {}],
  "service-maintenance": ["service-maintenance-forgotten web planned", {}],
  "change-in-progress": ["change-unfinished north planned", { version: 2, stops: [], awaited: undefined }],
  "change-unfinished": [
    "change-unfinished north planned",
    { version: 2, lastVersion: 3, down: [], otherSite: undefined },
  ],
  "file-differs": ["configuration-mismatch n2 planned", { differences: ["+ web"], isSelf: false }],
  "key-unaccepted": ["change-unfinished north own planned", {}],
  "configurations-differ": ["configuration-mismatch n1 own", {}],
  "site-version-differs": [
    "change-unfinished north planned",
    { version: 1, ownSite: "north", ownVersion: 2 },
  ],
  "site-configuration-differs": ["sites-disagree shop", { version: 1 }],
}

function findingOf(name: string, change: object = {}): ClusterFinding {
  return { code: name, ...common, ...cases[name as ProblemCode][1], ...change } as ClusterFinding
}

function incidentsOf(finding: ClusterFinding, within = status): string {
  return bySubject(problemOf(finding), within)
    .map(
      ({ kind = "-", subject, isOwn, isPlanned }) =>
        `${kind} ${subject}${isOwn ? " own" : ""}${isPlanned ? " planned" : ""}`,
    )
    .join(", ")
}

it.each(Object.keys(problems) as ProblemCode[])(
  "%s has its incident, and a sentence for readers elsewhere",
  (name) => {
    const { text, fix = "" } = problemOf(findingOf(name), fromElsewhere(status.node))
    expect(incidentsOf(findingOf(name))).toBe(cases[name][0])
    expect(text).not.toMatch(/this (node|site)/)
    expect(text + fix).not.toMatch(/undefined|\[object/)
  },
)

it.each(["node-absent", "pointer-wrong", "replica-note", "quorum-forced"])(
  "%s of another site's node is left to that site",
  (name) => {
    expect(incidentsOf(findingOf(name, { node: "n3" }))).toMatch(/^- /)
  },
)

it("the status shows a mirror's room and resync, and pages when the image fills", () => {
  const resync = { topic: "resync", effect: "info", text: "35 % done" }
  const withRoom = (effect: string) => {
    const replicas = [
      {
        node: "n1",
        role: "primary",
        in_sync: true,
        notes: [{ topic: "room", effect, text: "90 MB are free" }],
      },
      { node: "n2", role: "waiting", in_sync: false, notes: [resync] },
    ]
    return { ...status, services: [{ ...status.services[0], name: "web", replicas }] } as typeof status
  }
  const paged = (within: typeof status) =>
    faultsIn({ status: within, host: { sockets: [], gate: {} } } as unknown as StatusAnswer)
      .filter(({ finding }) => finding.code === "replica-note")
      .flatMap((problem) => bySubject(problem, within).flatMap(({ kind }) => kind ?? []))
  expect(replicasTable(withRoom("info")).join("\n")).toMatch(/in sync.*90 MB are free\n.*n2.*35 % done/)
  expect(paged(withRoom("info"))).toEqual([])
  expect(paged(withRoom("fault"))).toEqual(["replica-fault"])
})

it("maintenance excuses what is found in a service, except split brain", () => {
  const during = (name: string) => incidentsOf(findingOf(name), { ...status, maintenance: true })
  for (const name of ["found-active", "found-stopped", "primary-down", "unable"])
    expect(during(name)).toBe("- web planned")
  expect(during("dual-active")).toBe("dual-active web")
})

it("the witness stores a new problem, but not new words for the same one", () => {
  const judged = judge({ age_ms: 9_000, status } as unknown as StatusAnswer)
  const stored = (name: string, change?: object): string => {
    const verdict = shortened({ ...judged, faults: [problemOf(findingOf(name, change))] })
    const report = { node: nodeId(1), at: wallTime(0), tickets: [], services: [], uplinks: {}, verdict }
    return fingerprintOf({ ...emptyWatch, reports: { [status.node.site]: report } })
  }
  expect(stored("check-failing", { output: "used=97%" })).toBe(
    stored("check-failing", { output: "used=98%" }),
  )
  expect(stored("link-down", { link: 2 })).not.toBe(stored("link-down"))
})

it("docs/reference/status.md has the table of problems", () => {
  const rows = Object.entries(problems).map(([name, { severity, means, paging }]) => {
    const alerts = [paging.kinds.map(code).join(", "), paging.none && `none ${paging.none}`]
    return [code(name), severity, means, alerts.filter(Boolean).join("; ")]
  })
  expectGenerated(
    "docs/reference/status.md",
    "problems",
    tableOf(["Code", "Severity", "Meaning", "Alert"], rows),
  )
})

it.each([
  ["Check the clock of this node.", "On n1: Check the clock of this node."],
  ["Run it here.", "On n1: Run it here."],
  ["This machine is a copy.", "On n1: This machine is a copy."],
  ["Run it there.", "Run it there."],
])("a page names the node that its advice refers to: %s", (remedy, paged) => {
  const problem = problemOf({ code: "witness-unreachable", cause: "timeout", remedy })
  expect(bySubject(problem, status)[0]?.fix).toBe(paged)
})
