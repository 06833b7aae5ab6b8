/**
 * `npm run test:vm [-- NAME ...] [--verbose]`: a virtual machine with a watchdog and the real agent in it, broken in
 * every way; half a minute per scenario. Then the gate on each system of `gate/systems.ts`; the name `gate` selects
 * all of those. Last come the mirrored directories of `mirror/cases.ts`, which `mirror` selects.
 * Exit status 0 only if each came out as expected.
 */

import { mkdirSync } from "node:fs"
import { join } from "node:path"
import { createWorkplace, endEverythingAtExit, removeWorkplace } from "../support/cluster/workplace.ts"
import { installMissing } from "../support/install/packages.ts"
import { isOnPath, missingFor, needs } from "../support/needs.ts"
import { runOnOwnMachine } from "../support/runner/own-machine.ts"
import { clockFigures } from "./clock-figures.ts"
import { makeDebianImage } from "./debian-image.ts"
import { checkSystem } from "./gate/guest.ts"
import { systems } from "./gate/systems.ts"
import { makeImage } from "./image.ts"
import { balanceLoad } from "./lvs.ts"
import { runMachine } from "./machine.ts"
import { mirrorCases } from "./mirror/cases.ts"
import { debianDisk } from "./mirror/root-disk.ts"
import { serveFiles } from "./nfs.ts"
import { nameOf, scenarios } from "./scenarios.ts"
import { serialFigures } from "./serial-figures.ts"
import { judge } from "./verdict.ts"
import { resetByWatchdogs, watchdogCases } from "./watchdogs.ts"

async function main(parameters: readonly string[]): Promise<number> {
  const names = parameters.filter((each) => !each.startsWith("--"))
  const known = [
    ...scenarios.map(nameOf),
    ...Object.keys(pairs),
    ...watchdogCases,
    "mirror",
    ...Object.keys(mirrorCases),
    "gate",
    ...systems.map(({ name }) => name),
  ]
  if (parameters.includes("--help")) {
    say(
      `Usage: npm run test:vm -- [NAME ...] [--verbose]\n\nAll run unless you name some: ${known.join(", ")}\n\n${mirrorOptions}`,
    )
    return 0
  }
  const unknown = names.filter((name) => !known.includes(name))
  if (unknown.length > 0) {
    say(`unknown: ${unknown.join(", ")}; there are ${known.join(", ")}`)
    return 2
  }
  const chosenPairs = Object.entries(pairs).filter(
    ([name]) => names.length === 0 || names.some((each) => each.split("/")[0] === name),
  )
  installMissing(needs.filter(({ tests }) => tests.includes("watchdog")))
  const missing = [...missingFor("watchdog"), ...(chosenPairs.length > 0 ? missingFor("ocf-agents") : [])]
  if (missing.length > 0) {
    say(`a virtual machine needs ${missing.join(", ")}`)
    return 1
  }
  endEverythingAtExit()
  const workplace = await createWorkplace("vm")
  process.on("exit", () => removeWorkplace(workplace))
  const chosen = scenarios.filter((each) => names.length === 0 || names.includes(nameOf(each)))
  const isOfPackage = ({ fault }: (typeof scenarios)[number]): boolean => fault === "package"
  const images = {
    agent: chosen.every(isOfPackage) ? undefined : makeImage(workplace.program, workplace.directory),
    debian: chosen.some(isOfPackage) ? await makeDebianImage(workplace) : undefined,
  }
  let wrong = 0
  for (const scenario of chosen) {
    const image = isOfPackage(scenario) ? images.debian : images.agent
    if (image === undefined) continue
    const outcome = await runMachine(image, scenario)
    const complaints = judge(scenario, outcome)
    const after = outcome.after === undefined ? "" : ` after ${outcome.after.toFixed(2)} s`
    const verdict = complaints.length === 0 ? "ok  " : "FAIL"
    say(`${verdict} ${nameOf(scenario).padEnd(26)} ${outcome.kind}${after}  (${scenario.why})`)
    if (complaints.length > 0) wrong += 1
    for (const figure of [...clockFigures(outcome.lines), ...serialFigures(outcome.lines)])
      say(`     ${figure}`)
    for (const complaint of complaints) say(`     ${complaint}`)
    if (complaints.length > 0 || parameters.includes("--verbose")) say(outcome.lines.join("\n"))
  }
  const trace = parameters.includes("--verbose") ? say : () => undefined
  for (const [name, run] of chosenPairs) {
    const folder = join(workplace.directory, name)
    mkdirSync(folder)
    if (!(await passes(name, () => run(folder, say, trace, names)))) wrong += 1
  }
  for (const system of systems) {
    const isChosen = names.length === 0 || names.includes("gate") || names.includes(system.name)
    if (isChosen && !(await passes(system.name, () => checkSystem(system, workplace, say, trace)))) wrong += 1
  }
  const mirrors = Object.keys(mirrorCases).filter(
    (name) =>
      names.length === 0 || names.includes(name) || (names.includes("mirror") && name.startsWith("mirror/")),
  )
  const options = parameters.filter((each) => each.startsWith("--"))
  const mirrorMain = join(import.meta.dirname, "mirror/main.ts")
  if (mirrors.length > 0) {
    installMissing(mirrorNeeds)
    debianDisk()
  }
  if (mirrors.length > 0 && runOnOwnMachine([mirrorMain, ...mirrors, ...options]) !== 0) wrong += 1
  say(wrong === 0 ? "all as expected" : `${wrong} not as expected`)
  return wrong === 0 ? 0 : 1
}

const mirrorNeeds = [
  ...needs.filter(({ package: name }) =>
    ["gcc", "libc6-dev", "kmod", "e2fsprogs", "iproute2", "openssl"].includes(name ?? ""),
  ),
  { package: "mmdebstrap", isThere: () => isOnPath("mmdebstrap") },
]

const mirrorOptions = `Options of the cases of mirrored directories:
  --kernel=oldest|newest  only this kernel
  --seed=N --faults=N     of mirror/faults (default: seed 1, and 100 faults)
  --first=N               continue an interrupted run at the fault with this number
  --only=KIND,...         draw only these kinds of faults; name one again to draw it more often
  --choose=WORDS,...      take these choices whenever a fault offers them, as a run prints them
  --keep-going            after a failure, go on from a fresh cluster`

/** Two nodes each. */
const pairs = { lvs: balanceLoad, nfs: serveFiles, watchdogs: resetByWatchdogs }

async function passes(name: string, run: () => Promise<void>): Promise<boolean> {
  try {
    await run()
    say(`ok   ${name}`)
    return true
  } catch (cause) {
    say(`FAIL ${name}: ${cause instanceof Error ? cause.message : cause}`)
    return false
  }
}

function say(text: string): void {
  process.stdout.write(`${text}\n`)
}

process.exitCode = await main(process.argv.slice(2))
