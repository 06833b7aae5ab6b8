/** A kind that the product does not have gets all of this from its folder and its entries in the two lists. */

import { writeFileSync } from "node:fs"
import { join } from "node:path"
import { beforeAll, describe, expect, it, vi } from "vitest"
import { ordersOf } from "../../../node-agent/cli/config/apply-steps.ts"
import { config } from "../../../node-agent/cli/config/config.ts"
import { stepsTo } from "../../../node-agent/cli/config/steps.ts"
import { warningsOf } from "../../../node-agent/cli/config/warnings.ts"
import { configurationReader, documentOf } from "../../../node-agent/host/files/configuration-document.ts"
import { manualPages } from "../../../node-agent/packaging/manual.ts"
import { drivers } from "../../../node-agent/resources/drivers.ts"
import { kinds } from "../../../node-agent/resources/kinds.ts"
import { fileDifferences } from "../../../protocol/configuration/change/texts.ts"
import { dotted } from "../../../protocol/configuration/errors.ts"
import { siteId } from "../../../protocol/units.ts"
import { protocolVersions } from "../../../protocol/version.ts"
import { World } from "../../simulation/world/world.ts"
import { calmRing } from "../../support/calm.ts"
import { accepted, errorsOf, oneSite, type Plain, parse, sitesOf } from "../../support/config-builder.ts"
import { apply, calmCluster, change, changeableWorld, tomlOf } from "../../support/configurations.ts"
import { lockFile } from "../../support/lock-file/description.ts"
import { lockFileDriver } from "../../support/lock-file/driver.ts"
import { temporaryDirectory } from "../control/fixtures.ts"

// Test files share their modules, so the entries are removed afterwards.
beforeAll(() => {
  Object.assign(kinds, { "lock-file": lockFile })
  Object.assign(drivers, { "lock-file": lockFileDriver })
  return () => {
    for (const list of [kinds, drivers]) Reflect.deleteProperty(list, "lock-file")
  }
})

const lock = (keys: Plain = {}): Plain => ({ kind: "lock-file", name: "lock", path: "/srv/lock", ...keys })
const address = { kind: "ip", name: "address", address: "10.0.0.50/24" }
const withService = (resource: readonly Plain[], keys: Plain = {}): Plain => ({
  ...oneSite(),
  service: [{ name: "web", ...keys, resource }],
})

describe("a new kind of resource", () => {
  it("is parsed, with its own defaults", () => {
    const [service] = accepted(parse(withService([lock()]))).services
    expect(service?.resources).toMatchObject([{ path: "/srv/lock", content: "", monitorInterval: 2_000 }])
  })

  it("takes the default proof `gate` away from its service, because the gate does not end it", () => {
    const proofOf = (...resources: Plain[]) => accepted(parse(withService(resources))).services[0]?.proof.kind
    expect([proofOf(address), proofOf(address, lock())]).toEqual(["gate", "operator"])
  })

  it.each<[string, Plain, string | RegExp]>([
    ["a wrong value", withService([lock({ path: "lock" })]), `path: found "lock", expected a file's`],
    ["a misspelt key", withService([lock({ contents: "" })]), "unknown key, did you mean content?"],
    ["its own rule", withService([lock({ path: "/srv/" })]), "path: found a directory, expected a file"],
    [
      "a duplicate",
      withService([lock(), lock({ name: "again" })]),
      "already used by service[0].resource[0].path",
    ],
    [
      "a clone",
      withService([lock()], { clone: true }),
      'found "lock-file" in a clone, but this kind must run on one node at a time; move the resource to a separate service, and name the clone in only_with of that service [C19]',
    ],
    [
      "replicas",
      withService([lock()], { replicas: true }),
      /found true, expected a first resource.* \[C16\]/,
    ],
    ["a gate that ends nothing", withService([lock()], { proof: "gate" }), 'found "gate" without'],
  ])("has an error for %s", (_, file, expected) => {
    const errors = errorsOf(parse(file)).map(({ path, message }) => `${dotted(path)}: ${message}`)
    expect(errors).toHaveLength(1)
    expect(errors[0]).toMatch(expected)
  })

  it("has its own warnings, and the one for data that the gate does not protect", () => {
    const file = withService([address, lock({ path: "/tmp/lock" })], { proof: "gate" })
    expect(warningsOf(accepted(parse(file)))).toEqual([
      expect.stringContaining("may still write the data of lock"),
      "service web: any user can create the file of lock",
    ])
  })

  it("keeps its secrets out of the differences", () => {
    const withKeys = (keys: Plain) => accepted(parse(withService([lock(keys)])))
    const text = fileDifferences(
      withKeys({ content: "s3cret", path: "/srv/other" }),
      withKeys({}),
      kinds,
    ).join("\n")
    expect(text).toContain("/srv/other")
    expect(text).toContain("content")
    expect(text).not.toContain("s3cret")
  })

  it("has its table in the reference", async () => {
    const page = (await manualPages("1.0.0")).get("quorumbeat.5")?.replaceAll("\\-", "-")
    expect(page).toMatch(
      /lock-file"+\n\.TP\n.*path.*\nFile to create\..*Required\.\n\.TP\n.*content.*\nText of the file\./,
    )
    expect(page).toContain("2000 for")
  })

  it("is checked by `config check --resources`", async () => {
    const directory = temporaryDirectory()
    const file = join(directory, "cluster.toml")
    writeFileSync(file, tomlOf(withService([lock({ path: join(directory, "missing", "lock") })])))
    const write = vi.spyOn(process.stdout, "write").mockReturnValue(true)
    const status = await config.run(["check", file, "--resources"])
    const printed = write.mock.calls.map(([text]) => text).join("")
    write.mockRestore()
    expect(printed).toContain(`service web, resource lock: ${directory}/missing does not exist\n`)
    expect(status).toBe(1)
  })

  it("[LC8] is refused until the agent that does not know it is upgraded", () => {
    const world = changeableWorld(calmCluster(3, 1, { service: [] }), 1)
    const next = calmCluster(3, 2, { service: [{ name: "web", resource: [lock()] }] })
    world.host(3).versions = { ...protocolVersions, max: lockFile.since - 1 }
    world.start()
    world.run(5_000)
    expect(apply(world, 1, next)).toMatch(/^refused: upgrade the agent of n3 first: .* kind = "lock-file"$/)
    world.kill(3)
    world.host(3).versions = protocolVersions
    world.start(3)
    world.run(5_000)
    expect(change(world, 1, next)).toContain("version 2 is active")
  })

  it("[LC8] is refused before the first step of a longer change, which would remove the service", () => {
    const fileOf = (version: number, sites: readonly string[], resource: Plain): Plain => ({
      ...{ ...sitesOf({ north: 1, south: 1, west: 1 }), version, timings: calmRing },
      ticket: [{ name: "main", sites }],
      service: [{ name: "web", resource: [resource] }],
    })
    const [before, after] = [fileOf(1, ["north", "south"], address), fileOf(2, ["north"], lock())]
    const active = accepted(parse(before))
    const steps = stepsTo(active, accepted(parse(after)), tomlOf(after), tomlOf(before))
    const [first] = ordersOf(steps, siteId("north"), { runtimeDirectory: "", destroyed: [], checksum: "" })
    expect(first?.step.to.services).toEqual([])

    const world = new World(active, { seed: 1, readConfiguration: configurationReader() })
    world.host(2).versions = { ...protocolVersions, max: lockFile.since - 1 }
    world.start()
    world.run(5_000)
    const document = documentOf(first?.step.text ?? "", first?.nextStep)
    world.command(1, { kind: "configure", document, stopsServices: true })
    world.runUntil(() => world.answers.length > 0, 5_000)
    expect(world.answers[0]?.result.message).toMatch(/^upgrade the agent of n2 first: .* kind = "lock-file"$/)
  })
})
