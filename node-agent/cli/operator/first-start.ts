/** Waits until a service that was just added runs, and says where. */
import { setTimeout as sleep } from "node:timers/promises"
import { exitStatus, failure, print } from "../../host/output.ts"
import { whereaboutsIn } from "../../status/verdict/whereabouts.ts"
import { freshStatus } from "../config/ordering.ts"

/** In ms. It covers the stop of a unit that was running on several nodes, and the start on one. */
const timeout = 60_000
/** In ms. Reasons that pass sooner are not worth a line. */
const quietTime = 3_000
/** In ms. Applies while the nodes report that they are unable to run the service. */
const refusalTimeout = 10_000

export async function awaitStart(name: string, runtimeDirectory: string): Promise<number> {
  const from = performance.now()
  const shown = new Set<string>()
  for (;;) {
    const status = await freshStatus(runtimeDirectory)
    const service = status.services.find((each) => each.name === name)
    const { runs, site } = whereaboutsIn(status).find((each) => each.name === name) ?? {}
    const where = runs === "here" ? `on ${service?.owner}` : `at site ${site}`
    if (runs === "here" || runs === "elsewhere") print(`${name} runs ${where}`)
    else if (runs === "maintenance") print(`${name} starts when maintenance mode ends`)
    else {
      const state = [service?.state ?? "unknown", service?.reason].filter(Boolean).join(": ")
      const waited = performance.now() - from
      const isRefused = service?.down === true && service.unable.length > 0
      if (waited > (isRefused ? refusalTimeout : timeout) || service?.state === "failed")
        throw failure(`${name} was added, but is not running (${state}); see quorumbeat explain ${name}`)
      if (waited > quietTime && !isRefused && !shown.has(state)) {
        print(`waiting for ${name} (${state})`)
        shown.add(state)
      }
      await sleep(200)
      continue
    }
    const failed = (service?.failures ?? []).map(({ node }) => node).filter((node) => node !== service?.owner)
    if (failed.length > 0)
      print({
        warning: `${name} failed on ${failed.join(", ")}, so the next failure may NOT be survived; see quorumbeat explain ${name}`,
      })
    return exitStatus.done
  }
}
