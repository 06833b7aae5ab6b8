/** Crashes of a single backend, as from the OOM killer. PostgreSQL restarts at once, so the service has not failed. */
import { now, waitFor } from "../../../support/cluster/waiting.ts"
import { between, type Fault, type Scene, seconds } from "../faults.ts"
import { limit, onPrimary, replacePrimary, steadyPrimary, watchFailures, withPrimary } from "../operator.ts"
import { open } from "../sessions.ts"

export const crashFaults: Readonly<Record<string, Fault>> = {
  async "backend-crashed"(scene) {
    await steadyPrimary(scene)
    const [restarts] = await onPrimary(scene, "SHOW restart_after_crash")
    // Then the server exits, which is a failure of the service.
    if (restarts === "off")
      return `once, with restart_after_crash = off; writes continued after ${await crash(scene)}`
    const failures = watchFailures(scene, scene.machines.all)
    const pauses: string[] = []
    for (let left = between(scene, 3, 5); left > 0; left--) {
      pauses.push(await crash(scene))
      if (failures().length > 0)
        throw new Error(`the crash of a backend has failed the service: ${failures()[0]}`)
    }
    // This also ends the series. The agent gives up a server that keeps crashing (SPEC PG30).
    return `writes continued after ${pauses.join(", ")}; then ${await replacePrimary(scene)}`
  },
}

/** Returns in words how long it took until writes continued. */
async function crash(scene: Scene): Promise<string> {
  const { client } = scene
  const before = await client.writtenAfter(now(), limit)
  await withPrimary(scene, "a backend to kill", async (primary) => {
    const session = open(primary)
    try {
      const [[pid = ""] = []] = await session.query("SELECT pg_backend_pid() WHERE NOT pg_is_in_recovery()")
      // The server has the process ids of its machine.
      primary.run("sh", "-c", 'kill -KILL "$0"', pid)
    } finally {
      session.close()
    }
  })
  const killedAt = now()
  // A server restarts as a standby, so the writes after the crash are on a new timeline.
  await waitFor({ what: "writes continue after the crash", limit, interval: 100 }, () =>
    client.all().at(-1)?.timeline === before.timeline ? undefined : true,
  )
  return seconds(now() - killedAt)
}
