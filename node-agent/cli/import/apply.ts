/** `quorumbeat import apply`: the cut-over. Adds the services of a draft to the running cluster. */

import { isSameData } from "../../../protocol/canonical.ts"
import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import { isSpareText } from "../../../protocol/configuration/spare-links.ts"
import { shellWord } from "../../../protocol/printable.ts"
import { readEditedText } from "../../host/files/toml-file.ts"
import { otherManagers } from "../../host/kernel/other-managers.ts"
import { exitStatus, failure, print, usageFailure, valid } from "../../host/output.ts"
import { agentOption, fetchStatus } from "../agent-client.ts"
import { action } from "../command-line/description.ts"
import { noteChange } from "../command-line/outcome.ts"
import { applyText, noteConfiguration } from "../config/apply.ts"
import { findingLines, preflight, unableNodes } from "../config/preview/preflight.ts"
import { pathOf, withVersion } from "../config/text/cluster-text.ts"
import { raisedTimingsLines, withTimingsForServices } from "../config/text/timings-text.ts"
import { TomlEditor } from "../config/text/toml-editor.ts"
import { readConfiguration } from "../config/this-node.ts"
import { readInput } from "../input.ts"
import { disableAtBoot, enabledUnits, withoutEnabled } from "../operator/enabled-units.ts"
import { awaitStart } from "../operator/first-start.ts"
import { currentFile, refuseUnfinished } from "../operator/services.ts"
import { watchdogRisk } from "../operator/watchdog-risk.ts"
import { askNode } from "../questions.ts"
import { toleratedPause } from "./profile.ts"
import { awaitResults, runTrial, withoutTrial } from "./trial.ts"

export const applyDraft = action({
  summary: "cut over: add the services of a draft to the running cluster",
  changes: true,
  about: `Without --yes, checks that every node can run the services of DRAFT, and changes nothing. Do this while the old cluster
still runs. To test the required health checks too, add --run-checks, which adds them to the cluster temporarily.
With --yes, runs these checks too, adds the services, checks and fence devices, and waits until the services run. Stop the old cluster on
all nodes first: the command refuses while a node runs VRRP, Pacemaker or Heartbeat, or has one of the virtual IPs.
Repeating it changes nothing.`,
  words: ["DRAFT"],
  options: {
    yes: { about: "add the services, with the watchdog that they need, and disable their units at boot" },
    "run-checks": { about: "run the required health checks on the nodes, without adding the services" },
    force: {
      about: "with --yes: add them although a node cannot run one, and do not wait for the checks",
    },
    partial: { about: "with --yes: the old cluster keeps running, and no longer has these services" },
    ...agentOption,
  },
  exitStatus:
    "0 the services run, or without --yes: they can run; 1 refused or failed, with the reason; 2 invalid; 3 agent unreachable.",
  async run({ words: [file], values }) {
    const { yes, force, partial, "run-checks": runChecks, "runtime-dir": runtimeDirectory } = values
    const draft = readConfiguration(file)
    const { text: current, active } = await currentFile(runtimeDirectory)
    refuseUnfinished(active)
    refuseOtherCluster(draft, active, file)
    warnOfShorterPause(draft, active, file)
    const merged = withDraft(withoutTrial(current, active), active, new TomlEditor(readInput(file)))
    let text = withVersion(merged, active.version + 1)
    const next = valid(readEditedText(text))
    const names = [...draft.services, ...(draft.clones ?? [])].map(({ name }) => name)
    const findings = await preflight({ active, next, text, also: names }, runtimeDirectory)
    const doubtful = new Set([
      ...unableNodes(findings, names).map(({ name }) => name),
      // Such a check would keep passing while its service is dead.
      ...findings.flatMap(({ node, answer }) =>
        answer.kind === "error" || answer.value.some(({ stopsKeepalived }) => stopsKeepalived)
          ? [node.name]
          : [],
      ),
    ])
    const isApplied = merged === current
    const isRefused = doubtful.size > 0 && !(yes && force)
    noteChange(false)
    noteConfiguration(active)
    if (!yes || isRefused) for (const line of findingLines(findings)) print(line)
    if (isRefused)
      throw failure(
        `nothing was changed, because ${[...doubtful].join(", ")} cannot run every service, or did not answer. Fix that, or add --yes --force`,
      )
    if (isApplied) print(`the cluster already has everything in ${file}`)
    if (yes && !isApplied && !partial) await refuseOldCluster(runtimeDirectory)
    const services = next.services.filter(({ name, require }) => names.includes(name) && require?.length)
    let isPassedByAll = true
    if (services.length > 0 && !(yes && (force || isApplied))) {
      if (!yes && !runChecks && !isApplied)
        throw failure(
          `do not stop the old cluster yet: the required checks of ${services.map(({ name }) => name).join(", ")} have not run. Repeat the command with --run-checks`,
        )
      const trial = { next, text, services, file, runtimeDirectory }
      const { failures, stranded } = await (isApplied ? awaitResults(trial) : runTrial(trial))
      for (const line of failures) print({ warning: line })
      if (stranded.length > 0)
        throw failure(
          `no service was added, because no node passes the required checks of ${stranded.join(", ")}. Fix that, or add --yes --force`,
        )
      isPassedByAll = failures.length === 0
      // The checks may have taken minutes.
      if (yes && !partial) await refuseOldCluster(runtimeDirectory)
      const after = await currentFile(runtimeDirectory)
      const kept = withoutTrial(after.text, after.active)
      text = withVersion(
        withDraft(kept, after.active, new TomlEditor(readInput(file))),
        after.active.version + 1,
      )
    }
    if (!yes) {
      const guarded = next.services.find(
        ({ name, proof }) => proof.kind === "watchdog" && names.includes(name),
      )
      if (guarded !== undefined) print(watchdogRisk(next, guarded).join("\n"))
      const who = isPassedByAll ? "every node can run its" : "only the nodes that pass the checks can run the"
      print(`${who} services: ${names.join(", ") || "none"}`)
      if (!isApplied && names.length > 0)
        print(`stop the old cluster on all nodes, then run: quorumbeat import apply ${shellWord(file)} --yes`)
      return exitStatus.done
    }
    if (!isApplied)
      await applyText({ text, file, runtimeDirectory, findings: withoutEnabled(findings) }, { yes })
    for (const line of raisedTimingsLines(active, next)) print(line)
    const enabled = enabledUnits(findings)
    if (enabled.length > 0) await disableAtBoot(enabled, runtimeDirectory)
    let status: number = exitStatus.done
    for (const { name, mode } of draft.services)
      if (mode === "manual") print(`${name} is in manual mode; to start it: quorumbeat service start ${name}`)
      else status = Math.max(status, await awaitStart(name, runtimeDirectory))
    return status
  },
})

/** A backup has no address that would show it, but it would take the services over. */
async function refuseOldCluster(runtimeDirectory: string): Promise<void> {
  const { node, peers } = (await fetchStatus(runtimeDirectory)).status
  const asked = peers.map((peer) => askNode<readonly string[]>(runtimeDirectory, peer, { kind: "managers" }))
  const answers = [otherManagers(), ...(await Promise.all(asked))]
  const reasons = [node, ...peers].flatMap(({ name }, index) => {
    const answer = answers[index]
    if (answer?.kind === "ok") return answer.value.map((manager) => `${manager} still runs on ${name}`)
    return [`${name} could not be checked (${answer?.error})`]
  })
  if (reasons.length > 0)
    throw failure(
      `nothing was changed, because ${reasons.join(", and ")}. Stop the old cluster on all nodes. If it no longer has these services, add --partial`,
    )
}

function warnOfShorterPause(draft: ClusterConfig, active: ClusterConfig, file: string): void {
  const wanted = toleratedPause(draft.timings)
  const actual = toleratedPause(active.timings)
  if (actual < wanted)
    print({
      warning: `${file} tolerates a pause of ${wanted} ms, but the running cluster only ${actual} ms. To keep the old tolerance, copy the draft's profile and [timings] into the cluster's file, and run quorumbeat config apply FILE`,
    })
}

function refuseOtherCluster(draft: ClusterConfig, active: ClusterConfig, file: string): void {
  if (draft.name !== active.name)
    throw usageFailure(`${file} is a draft of cluster ${draft.name}, but this is cluster ${active.name}`)
  const missing = draft.nodes.filter(({ name }) => !active.nodes.some((node) => node.name === name))
  if (missing.length > 0)
    throw failure(
      `the cluster has no node ${missing.map(({ name }) => name).join(", ")} yet; add each with \`quorumbeat invite\``,
    )
}

/** The cluster keeps its other services, its witness, and the ids, links and keys of its nodes. */
function withDraft(text: string, active: ClusterConfig, draft: TomlEditor): string {
  let file = new TomlEditor(text)
  const namesOf = (kind: string): readonly string[] =>
    [draft.get([kind]) ?? []].flat().map((table) => String(Object(table).name))
  const copy = (kind: string, name: string, key: string): void => {
    const path = [...pathOf(file, kind, name), key]
    const value = draft.get([...pathOf(draft, kind, name), key])
    if (value !== undefined && !isSameData(file.get(path), value)) file = file.set(path, value)
  }
  for (const name of namesOf("node")) for (const key of ["votes", "watchdog"]) copy("node", name, key)
  // Serial lines are added only now, because Heartbeat has used them until the cut-over.
  if (active.nodes.every(({ spares = [] }) => spares.length === 0))
    for (const name of namesOf("node")) {
      const path = [...pathOf(file, "node", name), "links"]
      const spares = [draft.get([...pathOf(draft, "node", name), "links"])].flat().filter(isSpareText)
      if (spares.length > 0) file = file.set(path, [file.get(path), spares].flat())
    }
  if (active.witness === undefined && namesOf("node").length === active.nodes.length)
    for (const name of namesOf("site").filter((each) => file.find("site", each) !== undefined)) {
      copy("site", name, "tie_breaker")
      if (draft.get([...pathOf(draft, "site", name), "tie_breaker"]) === undefined)
        file = file.remove([...pathOf(file, "site", name), "tie_breaker"])
    }
  for (const kind of ["check", "service", "fence"])
    for (const name of namesOf(kind)) {
      const own = pathOf(draft, kind, name)
      const there = file.find(kind, name)
      if (there === undefined) file = file.put(kind, draft.tableText(own))
      else if (!isSameData(file.get(there), draft.get(own)))
        throw usageFailure(
          `the cluster already has a ${kind} ${name} with other settings: rename it in the draft, or change it with quorumbeat config apply FILE`,
        )
    }
  return withTimingsForServices(file.text, active)
}
