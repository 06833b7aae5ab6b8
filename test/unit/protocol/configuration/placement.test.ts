/** SPEC C14, C15, S10, S18, S19: the keys that decide where a service runs. */
import { describe, expect, test } from "vitest"
import { additionOfClones } from "../../../../protocol/configuration/services.ts"
import {
  accepted,
  errorsOf,
  oneSite,
  type Plain,
  parse,
  resource,
  service,
} from "../../../support/config-builder.ts"
import { ipService } from "../../../support/layouts.ts"

const plant = (more: Plain, restartLimit?: number): Plain => {
  const one = resource("one", restartLimit === undefined ? {} : { restart_limit: restartLimit })
  return { ...oneSite(), service: [service("ledger", { resource: [one], ...more }), service("archive")] }
}
const read = (more: Plain, restartLimit?: number) => accepted(parse(plant(more, restartLimit)))
const ledgerOf = (more: Plain, restartLimit?: number) =>
  read(more, restartLimit).services.find(({ name }) => name === "ledger")

describe("services apart, and back", () => {
  test("[S18] [S19] the keys are read, and the order of anti_affinity has no meaning", () => {
    const more = { anti_affinity: ["archive"], failback_after_s: 60 }
    expect(ledgerOf(more)).toMatchObject({ antiAffinity: ["archive"], failbackAfter: 60_000 })
    const [one, other] = [
      ["archive", "billing"],
      ["billing", "archive"],
    ].map((names) => {
      const plain = plant({ anti_affinity: names })
      return accepted(parse({ ...plain, service: [...(plain.service as Plain[]), service("billing")] }))
    })
    expect(one?.checksum).toBe(other?.checksum)
  })

  test.each([
    [["archives"], "did you mean archive?"],
    [["ledger"], "expected one of archive"],
    [["archive", "archive"], "that no other entry of the list has"],
    [[], "1 to 32 names of services"],
    ["archive", "names of services"],
  ])("[C15] anti_affinity = %j is refused", (names, expected) => {
    const errors = errorsOf(parse(plant({ anti_affinity: names })))
    expect(errors).toHaveLength(1)
    expect(errors[0]?.path.slice(0, 3)).toEqual(["service", 0, "anti_affinity"])
    expect(errors[0]?.message).toContain(expected)
  })

  test.each([
    [{ ledger: ["archives"] }, "did you mean archive?"],
    [
      { ledger: ["archive"], archive: ["ledger"] },
      "found a dependency cycle: ledger waits for archive waits for ledger [C18]",
    ],
    [
      { ledger: ["archive"], archive: ["billing"], billing: ["archive"] },
      "found a dependency cycle: archive waits for billing waits for archive [C18]",
    ],
  ])("[C18] after = %j is refused", (after: Readonly<Record<string, readonly string[]>>, expected) => {
    const all = ["ledger", "archive", "billing"].map((name) =>
      service(name, after[name] === undefined ? {} : { after: after[name] }),
    )
    const errors = errorsOf(parse({ ...oneSite(), service: all }))
    expect(errors).toHaveLength(1)
    expect(errors[0]?.message).toContain(expected)
  })

  test("[C10] a file without after keeps its checksum, and the order of after has no meaning", () => {
    expect(read({ after: ["archive"] }).checksum).not.toBe(read({}).checksum)
    expect(ledgerOf({})).not.toHaveProperty("after", [])
  })

  test("[C10] [C19] a clone is apart from the other services, and a file without one keeps its checksum", () => {
    const config = read({ only_with: ["archive"] })
    expect(config).not.toHaveProperty("clones")
    const { clones, services } = accepted(
      parse({
        ...oneSite(),
        service: [service("ledger", { only_with: ["proxy"] }), service("proxy", { clone: true })],
      }),
    )
    expect(services.map(({ name, onlyWith }) => [name, onlyWith])).toEqual([["ledger", ["proxy"]]])
    expect(clones).toMatchObject([{ name: "proxy", nodes: [1, 2, 3] }])
  })

  test.each<{ ledger: Plain; proxy?: Plain; error: string }>([
    {
      ledger: {},
      proxy: { mode: "manual", after: ["ledger"] },
      error:
        "this key does not apply to a clone, which runs on all its nodes at once; remove the key, or clone = true [C19]",
    },
    {
      ledger: {},
      proxy: ipService,
      error:
        'found "ip" in a clone, but this kind must run on one node at a time; move the resource to a separate service, and name the clone in only_with of that service [C19]',
    },
    { ledger: { after: ["proxy"] }, error: 'found "proxy", expected one of' },
    {
      ledger: { only_with: ["proxy"], nodes: ["n1"] },
      proxy: { nodes: ["n2"] },
      error: "found proxy, which runs on none of the nodes of this service [C19]",
    },
    {
      ledger: { only_with: ["archive"], anti_affinity: ["archive"] },
      error: "found archive, which anti_affinity keeps apart from this service [C19]",
    },
    { ledger: { only_with: ["archive"], after: ["archive"] }, error: "" },
    { ledger: { only_with: ["proxy"], after: ["proxy"] }, error: "" },
  ])("[C19] $ledger beside a clone with $proxy: $error", ({ ledger, proxy = {}, error }) => {
    const all = [service("ledger", ledger), service("archive"), service("proxy", { clone: true, ...proxy })]
    const [first] = errorsOf(parse({ ...oneSite(), service: all }))
    expect(first?.message ?? "").toContain(error)
    if (error === "") expect(first).toBeUndefined()
  })

  test("[C19] uses of clones that 0.4.0 refuses need protocol version 6, and no others", () => {
    const proxy = { name: "proxy", clone: true, resource: [{}] }
    const web = { name: "web", after: ["proxy"], resource: [{ restart_limit: 1 }] }
    const files = [[proxy, web], [proxy, web, { name: "mail" }], [{ ...proxy, resource: web.resource }]]
    expect(files.map((services) => additionOfClones(services)?.since)).toEqual([undefined, 6, 6])
  })

  test("[C2] failback_after_s is a whole number of seconds, at least one", () => {
    expect(errorsOf(parse(plant({ failback_after_s: 0 })))).toHaveLength(1)
    expect(errorsOf(parse(plant({ failback_after_s: true })))).toHaveLength(1)
  })
})

describe("failures", () => {
  test("[S10] seconds of the file become milliseconds", () => {
    expect(ledgerOf({ migration_threshold: 5, failure_timeout_s: 600 }, 4)).toMatchObject({
      migrationThreshold: 5,
      failureTimeout: 600_000,
      resources: [{ name: "one", restartLimit: 4 }],
    })
  })

  test("[C10] a default that is written out changes no checksum", () => {
    expect(read({ migration_threshold: 3 }, 0).checksum).toBe(read({}).checksum)
    expect(read({ migration_threshold: 4 }).checksum).not.toBe(read({}).checksum)
    expect(read({}, 1).checksum).not.toBe(read({}).checksum)
  })

  test("[C14] restart_limit is below migration_threshold", () => {
    expect(errorsOf(parse(plant({}, 2)))).toEqual([])
    expect(errorsOf(parse(plant({}, 3)))).toEqual([
      {
        path: ["service", 0, "resource", 0, "restart_limit"],
        message:
          "restart_limit must be below the service's migration_threshold of 3. Set restart_limit = 2, or raise migration_threshold [C14]",
      },
    ])
  })

  test.each([
    [{ migration_threshold: 0 }, "from 1 to 1000"],
    [{ migration_threshold: "3" }, "from 1 to 1000"],
    [{ failure_timeout_s: 0 }, "from 1 to 2592000"],
    [{ failure_timeout_s: 1.5 }, "from 1 to 2592000"],
  ])("[C2] %j is refused", (more, expected) => {
    const [error, ...others] = errorsOf(parse(plant(more)))
    expect(error?.message).toContain(expected)
    expect(others).toEqual([])
  })

  test("[C2] a restart limit that is no number is one error", () => {
    expect(errorsOf(parse(plant({}, -1))).map(({ message }) => message)).toEqual([
      expect.stringContaining("a whole number from 0 to 1000"),
    ])
  })
})
