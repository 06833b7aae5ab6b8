/** `npm run screenshots`: pictures of the dashboards of the demo's real cluster. */
import { mkdirSync } from "node:fs"
import { join, resolve } from "node:path"
import { setTimeout as sleep } from "node:timers/promises"
import { parseArgs } from "node:util"
import type { Page } from "playwright-core"
import { reasonOf } from "../../../protocol/result.ts"
import { waitFor } from "../../support/cluster/waiting.ts"
import { createWorkplace, endEverythingAtExit, removeWorkplace } from "../../support/cluster/workplace.ts"
import { startBrowser } from "../../support/equipment/browser.ts"
import { isOnPath } from "../../support/needs.ts"
import { LiveCluster, nodes } from "./cluster.ts"
import { Dashboards, type Viewer } from "./dashboards.ts"
import { missingForMachines } from "./launch.ts"
import { type State, States, stateNames, states } from "./states.ts"
import { nodePages, openFront, shownVerdict, visit, witnessPages } from "./visit.ts"

const allStates = [...stateNames, "no-contact"] as const

const usage = `Usage: npm run screenshots -- [--review=FOLDER [--state=STATE]...]

Takes the screenshots in docs/ from the cluster of the demo. Needs root and chromium-headless-shell.

  --review=FOLDER  instead, write every page in every state to FOLDER: light and dark, wide and 320 px
  --state=STATE    only this state: ${allStates.join(", ")}`

function refuse(message: string, status = 2): never {
  process.stdout.write(`${message}\n`)
  process.exit(status)
}

function readOptions() {
  try {
    const options = {
      review: { type: "string" },
      state: { type: "string", multiple: true },
      help: { type: "boolean" },
    } as const
    return parseArgs({ options }).values
  } catch (cause) {
    return refuse(`${reasonOf(cause)}\n\n${usage}`)
  }
}

const { review, state: wanted = allStates, help } = readOptions()
if (help) refuse(usage, 0)
const unknown = wanted.find((name) => !allStates.some((each) => each === name))
if (unknown !== undefined) refuse(`--state=${unknown}: expected ${allStates.join(", ")}`)
const missing = [...missingForMachines(), ...["chromium-headless-shell"].filter((name) => !isOnPath(name))]
if (missing.length > 0) refuse(`needs ${missing.join(", ")}`)

endEverythingAtExit()
const workplace = await createWorkplace("screenshots")
process.on("exit", (status) => {
  if (status === 1) process.stderr.write(`logs: ${workplace.directory}\n`)
  else removeWorkplace(workplace)
})
const live = await LiveCluster.start({ workplace, hasMachines: true })
const dashboards = new Dashboards(live)
const cluster = new States(live)
const browser = await startBrowser([], workplace.directory)
await (review === undefined ? forManual(resolve(import.meta.dirname, "../../../docs")) : forReview(review))
await browser.close()
process.exit()

async function forManual(folder: string): Promise<void> {
  const page = await browser.newPage({ viewport: { width: 1280, height: 600 }, timezoneId: "UTC" })
  const take = async (name: string): Promise<void> => {
    await page.screenshot({ path: join(folder, name), fullPage: true })
    process.stdout.write(`${join(folder, name)}\n`)
  }
  // The pauses fill the minute that the timeline and the client's answers show.
  const pause = () => sleep(15_000)
  await cluster.repair()
  await pause()
  await visit(page, dashboards, await cluster.enter("wan-cut"))
  await pause()
  await take("dashboard.png")

  await cluster.repair()
  await pause()
  const viewer = await cluster.enter("owner-lost")
  await pause()
  const front = await openFront(live, dashboards)
  await page.emulateMedia({ colorScheme: "dark" })
  await page.goto(front.link())
  await page.waitForURL(/\/n2\/$/)
  await page.goto(`${front.origin}/${viewer}/`)
  await take("dashboard-demo.png")

  await cluster.repair()
  await page.emulateMedia({ colorScheme: "light" })
  await visit(page, dashboards, viewer, "timeline?since=1m")
  await take("dashboard-timeline.png")
}

async function forReview(folder: string): Promise<void> {
  mkdirSync(folder, { recursive: true })
  const page = await browser.newPage()
  const takeAll = async (state: string, viewer: Viewer): Promise<void> => {
    for (const path of viewer === "witness" ? witnessPages : nodePages) {
      await visit(page, dashboards, viewer, path)
      const name = { "": "overview", "..": "clusters" }[path] ?? path
      await takeEachLook(page, join(folder, `${state}.${viewer === "witness" ? viewer : "node"}.${name}`))
    }
  }
  const takeWitness = async (state: string, verdict: string): Promise<void> => {
    await waitFor({ what: `the witness shows ${verdict}`, limit: 400_000, interval: 1_000 }, async () => {
      await visit(page, dashboards, "witness")
      return (await shownVerdict(page)).verdict === verdict || undefined
    })
    await takeAll(state, "witness")
  }
  await page.goto(`${dashboards.originOf("witness")}/dashboard/`)
  await takeEachLook(page, join(folder, "sign-in"))
  for (const name of stateNames.filter((each) => wanted.includes(each))) {
    const { atWitness: shown }: State = states[name]
    const viewer = await cluster.enter(name)
    // A standby site's view changes nothing at the witness.
    const hasWitness = shown !== undefined && !name.endsWith("standby-site")
    await takeAll(name, viewer)
    if (hasWitness) await takeWitness(name, shown.verdict)
    process.stdout.write(`${name}\n`)
  }
  if (!wanted.includes("no-contact")) return
  await live.repair("witness")
  await live.break(...nodes)
  await takeWitness("no-contact", "silent")
}

async function takeEachLook(page: Page, prefix: string): Promise<void> {
  for (const width of [1440, 320]) {
    await page.setViewportSize({ width, height: 700 })
    for (const colorScheme of ["light", "dark"] as const) {
      await page.emulateMedia({ colorScheme })
      await page.screenshot({ path: `${prefix}.${width}.${colorScheme}.png`, fullPage: true })
    }
  }
}
