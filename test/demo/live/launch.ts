/** `npm run demo -- --dashboard`: builds the product, runs `serve.ts`, and removes everything afterwards. */
import { spawn } from "node:child_process"
import { once } from "node:events"
import { rmSync } from "node:fs"
import { createServer } from "node:net"
import { join } from "node:path"
import { reasonOf } from "../../../protocol/result.ts"
import { runtimeRootPrefix } from "../../support/cluster/cluster.ts"
import { createWorkplace } from "../../support/cluster/workplace.ts"
import { isOnPath, mayCreateNamespaces } from "../../support/needs.ts"
import { memory, removeOrphans } from "../../support/runner/orphans.ts"
import { throughOwnMachine } from "../../support/runner/own-machine.ts"
import type { DemoOptions } from "../options.ts"
import type { LivePlan } from "./cluster.ts"

/** Resolves with the exit status when the demo has ended. */
export async function launch({ port, basePort, keep, broken, loopback }: DemoOptions): Promise<number> {
  const listener = createServer().listen(port, "127.0.0.1")
  try {
    await once(listener, "listening")
  } catch (cause) {
    say(`--port=${port}: ${reasonOf(cause)}`)
    return 2
  }
  const interrupt = new AbortController()
  for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"]) process.on(signal, () => interrupt.abort())
  const missing = loopback ? ["a run without --loopback"] : missingForMachines()
  const hasMachines = missing.length === 0
  say("Starting two sites of two nodes, a witness, two services and a client on this machine.")
  say(
    hasMachines
      ? "Each node has its own network namespace, and each service a virtual IP."
      : `The nodes use loopback addresses. Virtual IPs would need: ${missing.join(", ")}.`,
  )
  const workplace = await createWorkplace("demo", broken?.patches)
  const plan: LivePlan = { workplace, hasMachines, basePort }
  const [program = "", ...parameters] = [
    ...(hasMachines ? throughOwnMachine : []),
    ...[process.execPath, join(import.meta.dirname, "serve.ts"), JSON.stringify(plan)],
  ]
  if (!interrupt.signal.aborted) {
    const child = spawn(program, parameters, { stdio: ["inherit", "inherit", "inherit", "ipc"] })
    child.send("listener", listener, () => listener.close())
    // With machines, the kernel ends all processes in their namespace.
    interrupt.signal.addEventListener("abort", () => child.kill(hasMachines ? "SIGKILL" : "SIGTERM"))
    await once(child, "exit")
    if (!hasMachines) removeOrphans(memory, runtimeRootPrefix)
  }
  // Ctrl-C reaches both processes, in any order.
  await new Promise((resolve) => setTimeout(resolve, 100))
  const hasFailed = !interrupt.signal.aborted
  if (hasFailed || keep)
    say(`${hasFailed ? "The demo has failed. " : ""}Logs and keys: ${workplace.directory}`)
  else rmSync(workplace.directory, { recursive: true, force: true, maxRetries: 10 })
  return hasFailed ? 1 : 0
}

export function missingForMachines(): readonly string[] {
  if (!mayCreateNamespaces()) return ["root"]
  return ["ip", "nft", "socat", "sysctl"].filter((program) => !isOnPath(program))
}

function say(line: string): void {
  process.stdout.write(`${line}\n`)
}
