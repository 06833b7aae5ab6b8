/**
 * Applies a change in a ring with agents older than 0.3.0, which do not stop services for it (SPEC LC24). The
 * command stops and starts the services as an operator would. It defers signals in between, and stores a note
 * from which the same command can resume after it was killed.
 */
import { join } from "node:path"
import { setTimeout as sleep } from "node:timers/promises"
import * as v from "valibot"
import { parseJsonAs } from "../../../protocol/json.ts"
import { type ServiceName, serviceName } from "../../../protocol/units.ts"
import { removeQuietly, replaceFileNow } from "../../host/files/replace.ts"
import { readOptional } from "../../host/kernel/optional-files.ts"
import { waitingFor } from "../../host/kernel/waiting/progress.ts"
import { CommandFailure, failure, print } from "../../host/output.ts"
import { commandAgent, Refusal } from "../agent-client.ts"
import { refuseAbsentOwners } from "./absent-owners.ts"
import { awaitQuorum, freshStatus, type Order, orderStep } from "./ordering.ts"
import { stoppable } from "./steps.ts"

/** Timeout in ms for the ring to form again after the change, and for a stop to begin. */
const ringTimeout = 120_000

const noteSchema = v.object({
  /** Checksum of the applied file. */
  checksum: v.string(),
  /** Checksums of its steps. Any other active configuration means that another change intervened. */
  steps: v.array(v.string()),
  /** Services that the command has stopped, and has to start again. */
  stopped: v.array(v.pipe(v.string(), v.transform(serviceName))),
})

export type Note = v.InferOutput<typeof noteSchema>

const notePath = (runtimeDirectory: string): string => join(runtimeDirectory, "unfinished-change.json")

/** The note left by an earlier command that applied the file with this checksum. */
export function readNote(runtimeDirectory: string, checksum: string): Note | undefined {
  const note = parseJsonAs(noteSchema, readOptional(notePath(runtimeDirectory)))
  return note?.checksum === checksum ? note : undefined
}

export function writeNote(runtimeDirectory: string, note: Note): void {
  replaceFileNow(notePath(runtimeDirectory), JSON.stringify(note), { mode: 0o600, survives: "content" })
}

export function removeNote(runtimeDirectory: string): void {
  removeQuietly(notePath(runtimeDirectory))
}

/** `signal` aborts the wait for the stop. The services then restart, as after any other failure. */
export async function orderWithStops(order: Order, checksum: string, signal?: AbortSignal): Promise<void> {
  const { step, runtimeDirectory, destroyed } = order
  try {
    // Try first without stopping: the agent reports almost all other refusals before this one.
    await orderStep(order).catch(async (cause: unknown) => {
      if (!(cause instanceof Refusal && cause.reason === "service-not-replaceable")) throw cause
      await stopServices(runtimeDirectory, stoppable(step, destroyed), checksum, signal)
      await orderStep(order)
    })
  } finally {
    await startNoted(runtimeDirectory, checksum)
  }
}

async function stopServices(
  runtimeDirectory: string,
  names: readonly ServiceName[],
  checksum: string,
  signal: AbortSignal | undefined,
): Promise<void> {
  await refuseAbsentOwners(runtimeDirectory, names)
  const open = async () =>
    (await freshStatus(runtimeDirectory)).services.filter(
      ({ name, reason_code }) => names.some((each) => each === name) && reason_code !== "stopped-by-operator",
    )
  const services = await open()
  const maintained = services.find(({ maintenance }) => maintenance)
  if (maintained !== undefined)
    throw failure(`service ${maintained.name} must stop for the change, but is in maintenance`)
  // The others are stopping, because an operator has just stopped them.
  const wanted = services
    .filter(({ expected, state }) => expected !== false || state === "stopped")
    .map(({ name }) => serviceName(name))
  const { steps = [], stopped: noted = [] } = readNote(runtimeDirectory, checksum) ?? {}
  signal?.throwIfAborted()
  writeNote(runtimeDirectory, { checksum, steps, stopped: [...new Set([...noted, ...wanted])] })
  for (const service of wanted)
    print((await commandAgent(runtimeDirectory, { kind: "service-stop", service })).message)
  // A stop in progress is bounded by the timeouts of its resources.
  let deadline = performance.now() + ringTimeout
  for (let left = await open(); left.length > 0; left = await open()) {
    signal?.throwIfAborted()
    const stuck = left.find(({ state }) => state === "failed")
    if (stuck !== undefined) throw failure(`service ${stuck.name} cannot be stopped: see quorumbeat status`)
    if (left.some(({ state }) => state === "stopping")) deadline = performance.now() + ringTimeout
    if (performance.now() > deadline)
      throw failure(`${left.map(({ name }) => name).join(", ")} did not stop in time`)
  }
}

/** Restarts the services that this command or an earlier run of it stopped, if they still exist. */
export async function startNoted(runtimeDirectory: string, checksum: string): Promise<void> {
  const { steps = [], stopped = [] } = readNote(runtimeDirectory, checksum) ?? {}
  if (stopped.length === 0) return
  try {
    const { services } = await awaitQuorum(runtimeDirectory, ringTimeout)
    for (const service of stopped)
      if (services.some(({ name }) => name === service)) await start(runtimeDirectory, service)
  } catch (cause) {
    if (!(cause instanceof CommandFailure)) throw cause
    const commands = stopped.map((name) => `quorumbeat service start ${name}`).join("; ")
    throw new CommandFailure(
      cause.status,
      `${cause.message}\n${stopped.join(", ")} may still be stopped for the change; on any node with quorum, run: ${commands}`,
    )
  }
  writeNote(runtimeDirectory, { checksum, steps, stopped: [] })
}

/** Retries, because the status may predate the change, after which a lone node asks the witness again. */
async function start(runtimeDirectory: string, service: ServiceName): Promise<void> {
  return waitingFor(`quorum, to start ${service} again`, async () => {
    const deadline = performance.now() + ringTimeout
    for (;;) {
      try {
        print((await commandAgent(runtimeDirectory, { kind: "service-start", service })).message)
        return
      } catch (cause) {
        if (!(cause instanceof Refusal && cause.reason === "no-quorum") || performance.now() > deadline)
          throw cause
      }
      await sleep(500)
    }
  })
}
