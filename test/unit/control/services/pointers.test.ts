/** Pointers that run real programs, beside their service. */

import { chmodSync, existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { expect, it, onTestFinished, vi } from "vitest"
import { LeaseFiles } from "../../../../node-agent/host/files/lease.ts"
import { commandDriver } from "../../../../node-agent/resources/command/driver.ts"
import { createContext } from "../../../../node-agent/resources/context.ts"
import { ocfPointer } from "../../../../node-agent/resources/ocf/agent.ts"
import type { Pointer } from "../../../../node-agent/resources/pointer.ts"
import type { NodeStatus } from "../../../../node-agent/status/report/status.ts"
import { assert } from "../../../../protocol/assert.ts"
import { millis } from "../../../../protocol/units.ts"
import {
  eventually,
  inMilliseconds,
  ledger,
  serviceOf,
  shellResource,
  temporaryDirectory,
} from "../fixtures.ts"

const pointer = (name: string, start: string, monitor = "exit 0", environment = {}) =>
  shellResource(name, { start, monitor }, { pointer: true, environment, startTimeout: millis(600_000) })

async function running(pointers: (directory: string) => readonly ReturnType<typeof pointer>[]) {
  const service = serviceOf(() => [shellResource("daemon", { start: "exit 0" })])
  const { runner, directory, events, outcome } = service
  const deadline = inMilliseconds(600_000)
  new LeaseFiles({ directory, services: [ledger], changed: () => undefined }).write(ledger, {
    epoch: "1",
    deadline,
  })
  runner.pointers.configure(pointers(directory))
  runner.start(1, "1", deadline)
  expect(await outcome(1)).toMatchObject({ kind: "service-started" })
  const reports = (state: string) =>
    events.flatMap((event) =>
      event.kind === "pointers-checked" && event.state === state ? [event.failure] : [],
    )
  const others = () => events.map(({ kind }) => kind).filter((kind) => kind !== "pointers-checked")
  return { ...service, reports, others }
}

it("[PT2] [PT5] a pointer that hangs holds up neither the service nor other pointers, and a stop kills it", async () => {
  const { runner, directory, outcome, notes } = await running((directory) => [
    pointer("first", `echo $$ >${directory}/new; mv ${directory}/new ${directory}/pid; exec sleep 600`),
    pointer("second", `echo "$QUORUMBEAT_ACTION $QUORUMBEAT_EPOCH" >>${directory}/notes`),
  ])
  await eventually(() => notes()[0] === "start 1" && existsSync(join(directory, "pid")))
  const pid = readFileSync(join(directory, "pid"), "utf8").trim()
  runner.stop(2)
  expect(await outcome(2)).toMatchObject({ kind: "service-stopped" })
  await eventually(() => !existsSync(`/proc/${pid}`))
})

it("[PT3] [PT7] failures are reported without output or environment, and not as failures of the service", async () => {
  const { directory, reports, others, events } = await running((directory) => [
    pointer("route", `echo "$TOKEN"; [ -e ${directory}/up ]`, "exit 0", { TOKEN: "s3cret" }),
  ])
  await eventually(() => reports("wrong").at(-1)?.reason === "start: exit status 1")
  writeFileSync(join(directory, "up"), "")
  await eventually(() => reports("wrong").at(-1) === undefined)
  expect(others()).toEqual(["service-started"])
  expect(JSON.stringify(events)).not.toContain("s3cret")
})

it("[PT8] a missing program is reported, and is no obstacle of the service", async () => {
  const { directory, reports, others, runner, outcome } = await running((directory) => [
    { ...pointer("route", ""), start: [join(directory, "route")] },
  ])
  runner.stop(2)
  await outcome(2)
  expect(reports("unable")).toEqual([{ pointer: "route", reason: `${directory}/route cannot be run` }])
  expect(runner.expected).toBeUndefined()
  writeFileSync(join(directory, "route"), "#!/bin/sh\n", { mode: 0o755 })
  await eventually(() => reports("unable").length === 2)
  expect(reports("unable")[1]).toBeUndefined()
  expect(others()).toEqual(["service-started", "service-stopped"])
})

it("[PT9] a new or changed pointer is set at once, and the others are left alone", async () => {
  const noting = (directory: string, name: string, word = name) =>
    pointer(name, `echo ${word} >>${directory}/notes`)
  const { runner, directory, notes, others } = await running((directory) => [noting(directory, "kept")])
  await eventually(() => notes().includes("kept"))
  for (const word of ["added", "changed"]) {
    runner.pointers.configure([noting(directory, "kept"), noting(directory, "other", word)])
    await eventually(() => notes().includes(word))
  }
  expect(notes()).toEqual(["kept", "added", "changed"])
  expect(others()).toEqual(["service-started"])
})

it("[PT3] [PT8] an OCF agent gives its exit reason, and its parameters are probed", async () => {
  const root = temporaryDirectory()
  const agent = join(root, "resource.d", "test", "Route")
  mkdirSync(join(root, "resource.d", "test"), { recursive: true })
  const parameters = '<parameters><parameter name="table" required="1"/></parameters>'
  writeFileSync(
    agent,
    `#!/bin/sh
case $1 in
meta-data) echo '<resource-agent name="Route">${parameters}<actions><action name="start" timeout="20s"/></actions></resource-agent>' ;;
start) echo "ocf-exit-reason:throttled" >&2; exit 1 ;;
*) exit 7 ;;
esac`,
  )
  chmodSync(agent, 0o755)
  const shared = {
    service: ledger,
    serviceNodes: () => [],
    environment: {},
    nodes: () => [],
    runtimeDirectory: root,
  }
  const context = createContext({ ...shared, replicationPasswords: () => [] }, "route", () => undefined)
  onTestFinished(context.close)
  const route = ocfPointer(
    { ...pointer("route", ""), agent: "ocf:test:Route", parameters: { tabel: "main" } },
    context,
    root,
  )
  const { signal } = new AbortController()
  const attempt = {
    right: { epoch: "1", deadline: inMilliseconds(60_000) },
    signal,
    requireLease: () => undefined,
  }
  await expect(route.set(attempt)).rejects.toThrow("start: exit status 1, error: throttled")
  await expect(route.check(attempt)).rejects.toThrow("monitor: it does not name this node")
  await expect(route.probe?.(signal)).rejects.toThrow("tabel")
})

function fakeDriver(verbs: Partial<Pointer>): void {
  const done = () => Promise.resolve()
  const spy = vi.spyOn(commandDriver, "pointer").mockReturnValue({ set: done, check: done, ...verbs })
  onTestFinished(() => spy.mockRestore())
}

it("[DN6] stale copies make a standby unable, and an owner's pointer wrong only after a confirmation", async () => {
  let stale: string | undefined = "ns2 lags"
  fakeDriver({ staleCopies: async () => ({ stale }) })
  const { runner, reports } = await running(() => [pointer("name", "exit 0")])
  runner.pointers.end()
  await eventually(() => reports("unable").at(-1)?.reason === stale)
  runner.pointers.begin("1")
  await eventually(() => reports("wrong").at(-1)?.reason === stale)
  expect([reports("wrong")[0], reports("unable").at(-1)]).toEqual([undefined, undefined])
  stale = undefined
  await eventually(() => reports("wrong").at(-1) === undefined)
})

it("[DN6] a silent copy is a doubt, and no fault", async () => {
  let silent: string | undefined = "ns2 is silent"
  fakeDriver({ staleCopies: async () => ({ silent }) })
  const { runner, reports } = await running(() => [pointer("name", "exit 0")])
  await eventually(() =>
    runner.pointers.doubts.some(({ state, reason }) => state === "unverified" && reason === silent),
  )
  expect([...reports("wrong"), ...reports("unable")].filter(Boolean)).toEqual([])
  silent = undefined
  await eventually(() => runner.pointers.doubts.length === 0)
})

it("[PT17] a pointer is in doubt from a failed check until a successful one", async () => {
  let answer = Promise.resolve()
  let isRight = true
  fakeDriver({ set: () => answer, check: async () => assert(isRight, "leads elsewhere") })
  const { runner } = await running(() => [pointer("name", "exit 0")])
  await eventually(() => runner.pointers.doubts.length === 0)
  const repair = Promise.withResolvers<void>()
  answer = repair.promise
  isRight = false
  await eventually(() => runner.pointers.doubts[0]?.state === "pending")
  isRight = true
  repair.resolve()
  await eventually(() => runner.pointers.doubts.length === 0)
})

it.each([
  { forced: { node: "a1", here: true } },
  { sites: [{ state: "silent", heard_ms: 9_000 }] },
  { peers: [{ site: "a", state: "down" }] },
  { services: [{ name: ledger, active_site: "b" }] },
])("[DN2] the owner may have a rival while the status has %j", async (doubt) => {
  const check = vi.fn<Pointer["check"]>(() => Promise.resolve())
  fakeDriver({ check })
  const { runner } = await running(() => [pointer("name", "exit 0")])
  const calm = { node: { name: "a1", site: "a" }, services: [], sites: [], peers: [] }
  for (const status of [calm, { ...calm, ...doubt }]) {
    runner.pointers.see(status as unknown as NodeStatus)
    await eventually(() => check.mock.lastCall?.[0].isUnrivalled === (status === calm))
  }
})
