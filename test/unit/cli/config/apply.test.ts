/**
 * `quorumbeat config apply` against a stand-in for an agent's local API: what it shows, and what it requests.
 */
import { mkdirSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { describe, expect, it, onTestFinished, vi } from "vitest"
import { config } from "../../../../node-agent/cli/config/config.ts"
import { type Note, writeNote } from "../../../../node-agent/cli/config/older-agents.ts"
import { apiSocketPath, LocalApi } from "../../../../node-agent/control/api/local-api.ts"
import type { StatusReport } from "../../../../node-agent/control/messages.ts"
import type { Refusal } from "../../../../node-agent/core/step/effects.ts"
import { loadConfigFile, readConfigText, sha256Hex } from "../../../../node-agent/host/files/toml-file.ts"
import { monotonicNow } from "../../../../node-agent/host/kernel/clock.ts"
import { serviceName } from "../../../../protocol/units.ts"
import { accepted, key } from "../../../support/config-builder.ts"
import { temporaryDirectory } from "../../control/fixtures.ts"

const text = (version: number, nodes: number, more = ""): string => {
  const tables = Array.from(
    { length: nodes },
    (_, index) =>
      `[[node]]\nid = ${index + 1}\nname = "a${index + 1}"\nsite = "a"\nlinks = ["10.0.0.${index + 1}"]\npublic_key = "${key(index + 1)}"\n`,
  )
  return `cluster = "lab"\nversion = ${version}\n${more}\n[[site]]\nname = "a"\n${tables.join("")}`
}

/** An agent that answers every command with "done", by default. */
interface Agent {
  readonly running: string
  /** Leftovers of an interrupted command. */
  readonly note?: Note
  readonly unproved?: ReturnType<StatusReport["unprovedStops"]>
  /** `before`: the kinds of earlier commands. */
  readonly refuses?: (kind: string, before: readonly string[]) => Refusal["reason"] | undefined
}

/** Runs the command against an agent of a cluster with three nodes and version 1. */
function apply(next: string, ...options: readonly string[]) {
  return applyAt({ running: text(1, 3) }, next, ...options)
}

async function applyAt(
  { running: active, note, unproved = [], refuses = () => undefined }: Agent,
  next: string,
  ...options: readonly string[]
) {
  const directory = temporaryDirectory()
  mkdirSync(join(directory, "run"))
  const file = (name: string, content: string): string => {
    writeFileSync(join(directory, name), content)
    return join(directory, name)
  }
  if (note !== undefined) writeNote(join(directory, "run"), note)
  const ordered: string[] = []
  const api: LocalApi = new LocalApi(
    (request, command) => {
      const reason = refuses(command.kind, ordered)
      ordered.push(command.kind)
      if (command.kind === "service-stop")
        services[0] = { name: "web", state: "stopped", reason: "stopped by an operator" }
      if (command.kind === "service-start" && reason === undefined)
        services[0] = { name: "web", state: "blocked", reason: "no proof that a2 stopped" }
      api.answered(
        request,
        reason === undefined
          ? { kind: "done", message: "configuration version 2 is active" }
          : { kind: "refused", reason, message: "not now" },
      )
    },
    () => undefined,
  )
  const running = accepted(loadConfigFile(file("cluster.toml", active)))
  api.configuration = { config: running, text: active }
  const services: { readonly name: string; readonly state: string; readonly reason?: string }[] = [
    { name: "web", state: "running" },
  ]
  const quorate = {
    node: { id: 1, name: "a1", site: "a" },
    configuration: { version: running.version, checksum: running.checksum },
    events: [],
    peers: [],
    sites: [],
    membership: "operational",
    rights: { voice: { held: true } },
    services,
  }
  api.lookAgain = () => {
    api.status = {
      at: monotonicNow(),
      status: quorate,
      host: { scheduling: "nice" },
      unprovedStops: () => unproved,
    } as unknown as StatusReport
  }
  api.lookAgain()
  await api.listen(apiSocketPath(join(directory, "run")))
  let printed = ""
  const write = vi.spyOn(process.stdout, "write").mockImplementation((each) => {
    printed += each
    return true
  })
  onTestFinished(() => {
    api.close()
    write.mockRestore()
  })
  const parameters = ["apply", file("next.toml", next), "--runtime-dir", join(directory, "run"), ...options]
  const status: unknown = await config.run(parameters).catch((cause: unknown) => cause)
  return { status, printed, ordered }
}

describe("config apply", () => {
  it("shows the difference and orders nothing without --yes: status 0", async () => {
    const { status, printed, ordered } = await apply(text(2, 4))
    expect({ status, ordered }).toEqual({ status: 0, ordered: [] })
    expect(printed).toMatch(
      /^cluster lab: version 1 -> 2\n[\s\S]*a4[\s\S]*\nnot applied yet; repeat the command with --yes to make the change\n$/,
    )
  })

  it("orders a step again if the ring was forming again at that moment", async () => {
    const refuses = (_: string, before: readonly string[]) => (before.length === 0 ? "no-quorum" : undefined)
    const { status, ordered } = await applyAt({ running: text(1, 3), refuses }, text(2, 4), "--yes")
    expect({ status, ordered }).toMatchObject({ status: 0, ordered: ["configure", "configure"] })
  })

  it("[LC25] with --ensure refuses a service that no node can run, unless it is forced", async () => {
    const unit =
      '[[service]]\nname = "me"\n[[service.resource]]\nkind = "systemd"\nname = "unit"\nunit = "quorumbeat.service"\n'
    const refused = await applyAt({ running: text(1, 1) }, unit, "--ensure", "--yes")
    expect(refused).toMatchObject({
      status: { status: 1, message: expect.stringContaining("no node could run me") },
      ordered: [],
    })
    expect(refused.printed).toContain("quorumbeat.service is the agent itself")
    const forced = await applyAt({ running: text(1, 1) }, unit, "--ensure", "--yes", "--force")
    expect(forced).toMatchObject({ status: 0, ordered: ["configure"] })
  })

  it("shows timings and thresholds by their keys", async () => {
    const { printed } = await apply(
      text(2, 3, "[timings]\nlease_ms = 500\nvoice_ttl_ms = 40000\nrho_ppm = 2000\n[links]\nrtt_ms = 90\n"),
    )
    expect(printed).toContain("~ timings lease_ms: 400 -> 500\n")
    expect(printed).toContain("~ timings voice_ttl_ms: 10000 -> 40000\n")
    expect(printed).toContain("~ timings rho_ppm: 1000 -> 2000\n")
    expect(printed).toContain("~ links rtt_ms: default -> 90\n")
    expect(printed).not.toContain("jitter_ms")
  })

  it("shows the warnings that the change brings", async () => {
    const device = '\n[[fence]]\nname = "none"\nagent = "fence_dummy"\nnodes = ["a1"]\n'
    const { printed } = await apply(`${text(2, 3)}${device}`)
    expect(printed).toContain("warning: fence device none: fence_dummy powers nothing off")
  })

  it("the site of this agent cannot be a destroyed one", async () => {
    const { status, ordered } = await apply(text(2, 4), "--destroyed", "a", "--yes")
    expect({ status, ordered }).toMatchObject({ status: { status: 2 }, ordered: [] })
  })

  it.each([1, 3])("has nothing to do if the file is active as version %i", async (version) => {
    const { status, ordered } = await applyAt({ running: text(version, 3) }, text(1, 3), "--yes")
    const message = `no differences from the active configuration, version ${version}`
    expect({ status, ordered }).toMatchObject({ status: { status: 1, message }, ordered: [] })
  })

  it("refuses an older file with another content", async () => {
    const { status, ordered } = await applyAt({ running: text(3, 3) }, text(2, 4), "--yes")
    expect({ status, ordered }).toMatchObject({ status: { status: 1 }, ordered: [] })
  })

  it("with --yes orders it", async () => {
    const { status, printed, ordered } = await apply(text(2, 4), "--yes")
    expect({ status, ordered }).toEqual({ status: 0, ordered: ["configure"] })
    expect(printed).toContain("configuration version 2 is active\nnow copy cluster.toml and ring.key")
  })

  it("[LC9] changes the only link in two steps: the new one comes before the old one goes", async () => {
    const { status, printed, ordered } = await apply(text(2, 3).replaceAll("10.0.0.", "10.9.0."), "--yes")
    expect({ status, ordered }).toEqual({ status: 0, ordered: ["configure", "configure"] })
    expect(printed).toContain("the change takes 2 steps")
    expect(printed).toContain("~ node a1: links 10.0.0.1:5405 -> 10.9.0.1:5405 10.0.0.1:5405\n")
    expect(printed).toContain(
      "version 2 -> 3\n~ node a1: links 10.9.0.1:5405 10.0.0.1:5405 -> 10.9.0.1:5405\n",
    )
  })

  it.each([
    {
      what: "the profile energy without real-time scheduling",
      next: text(2, 3, 'profile = "energy"\n'),
      reason: "a1 runs without SCHED_FIFO",
    },
    {
      what: "the profile fast with an older agent",
      next: text(2, 3, 'profile = "fast"\n'),
      reason: "the agent of a1 is older than 0.3.0",
    },
    { what: "a version too far", next: text(3, 4), reason: "the file has version 3, expected 2" },
    {
      what: "another name",
      next: text(2, 3).replace('"lab"', '"plant"'),
      reason: "the name of the cluster may not change",
    },
  ])(
    "$what cannot be applied live, and the status says so without --yes already",
    async ({ next, reason }) => {
      const { status, ordered } = await apply(next)
      expect(status).toMatchObject({ status: 1, message: expect.stringContaining(reason) })
      expect(ordered).toEqual([])
    },
  )
})

describe("[LC8] config apply with a changed service, at an agent of 0.2.0", () => {
  const web = (version: number, address: number): string =>
    `${text(version, 3)}[[service]]\nname = "web"\n[[service.resource]]\nkind = "ip"\nname = "ip"\naddress = "10.0.0.${address}/24"\n`

  it("stops it for the change, starts it again, and says what it waits for", async () => {
    const refuses = (kind: string, before: readonly string[]) => {
      if (kind === "configure" && !before.includes("service-stop")) return "service-not-replaceable"
      // The new membership has to get the witness's vote first.
      return kind === "service-start" && !before.includes(kind) ? "no-quorum" : undefined
    }
    const { status, printed, ordered } = await applyAt({ running: web(1, 50), refuses }, web(2, 51), "--yes")
    expect(status).toBe(0)
    expect(printed).toMatch(/service web is blocked: no proof that a2 stopped\n$/)
    expect(ordered).toEqual(["configure", "service-stop", "configure", "service-start", "service-start"])
  })

  it.each([
    { what: "its own step is active", step: web(2, 51), ordered: ["configure", "service-start"] },
    { what: "another change has come in between", step: web(2, 52), ordered: [] },
  ])("[LC24] a repeated command resumes only its own change: $what", async ({ step, ordered }) => {
    const checksumOf = (file: string) => accepted(readConfigText(file, sha256Hex)).checksum
    const note = {
      checksum: checksumOf(web(2, 53)),
      steps: [checksumOf(step)],
      stopped: [serviceName("web")],
    }
    expect((await applyAt({ running: web(2, 51), note }, web(2, 53), "--yes")).ordered).toEqual(ordered)
  })

  it("does not stop it if the agent refuses the change anyway", async () => {
    const refuses = () => "settling" as const
    const { status, ordered } = await applyAt({ running: web(1, 50), refuses }, web(2, 51), "--yes")
    expect(status).toMatchObject({ status: 1, message: "refused (settling): not now" })
    expect(ordered).toEqual(["configure"])
  })

  it("orders nothing while a node is away that may still run it, and says what to do", async () => {
    const unproved = [{ service: "web", nodes: ["a2"] }]
    const { status, ordered } = await applyAt({ running: web(1, 50), unproved }, web(2, 51), "--yes")
    expect(status).toMatchObject({
      status: 1,
      message: expect.stringMatching(
        /while a2 is absent.* Start the agent of a2.* quorumbeat fence confirm a2 --yes, and repeat/,
      ),
    })
    expect(ordered).toEqual([])
  })
})

describe("[S29] config apply with a changed clone", () => {
  const proxy = (unit: string, nodes = '"a1", "a2", "a3"'): string =>
    `[[service]]\nname = "proxy"\nclone = true\nnodes = [${nodes}]\n[[service.resource]]\nkind = "systemd"\nname = "unit"\nunit = "${unit}.service"\n`
  const web = `[[service]]\nname = "web"\nonly_with = ["proxy"]\n[[service.resource]]\nkind = "ip"\nname = "ip"\naddress = "10.0.0.50/24"\n`
  const running = text(1, 3) + proxy("haproxy") + web

  it("says that all instances restart at once, and names the services that need them", async () => {
    const { printed } = await applyAt({ running }, text(2, 3) + proxy("nginx") + web)
    expect(printed).toContain("clone proxy restarts on all its nodes at once after the change\n")
    expect(printed).toContain("service web may stop until proxy is running again (only_with)\n")
  })

  it("announces no restart if only its nodes change", async () => {
    const { printed } = await applyAt({ running }, text(2, 3) + proxy("haproxy", '"a1", "a2"') + web)
    expect(printed).toContain("~ clone proxy\nnot applied yet")
  })
})
