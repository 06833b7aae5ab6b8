// `quorumbeat rehearse` with real agents: to a node, to another site and back.

import { writeFileSync } from "node:fs"
import { describe, expect, it } from "vitest"
import { quickSites, timeout, useLab } from "../lab.ts"
import { flag, operatorOf } from "./operator.ts"

describe("at two sites", () => {
  const lab = useLab({
    name: "rehearse-sites",
    sites: [
      { name: "north", nodes: ["n1", "n2"] },
      { name: "south", nodes: ["s1"] },
    ],
    hasWitness: true,
    timings: quickSites,
    services: (layout) => [flag("job", layout)],
  })
  const { run, placement, placed, broken } = operatorOf(lab)
  const usual = ["job n2 -", "ledger n1 -"]

  it("[O9] takes all services of the ticket to the other site, and each back to its own node", async () => {
    if (lab.owner().node === "s1") await run("s1", "ticket move main north")
    await expect.poll(() => placement("n1"), { timeout }).toHaveLength(2)
    await run("n1", "service move job n2 --once")
    await placed("n1", usual)
    expect(await run("s1", "rehearse")).toEqual(await run("n1", "rehearse"))
    const { status, output } = await run("s1", "rehearse job --yes --hold 0")
    expect(output).toContain("job: from n2 to site south and back\n  ledger moves along (same ticket)")
    expect(output.match(/(?<=^job: ).*(?=, gap at most)/gm)).toEqual([
      "n2 -> n1",
      "n1 -> n2",
      "n2 -> s1",
      "s1 -> n2",
    ])
    expect(output.match(/(?<=^ledger: ).*(?=, gap at most)/gm)).toEqual(["n1 -> s1", "s1 -> n1"])
    expect(status).toBe(0)
    // The other site's status may be a second old, and not know yet that the ticket is back.
    const shown = (node: string) =>
      expect.poll(async () => (await run(node, "status --all")).output, { timeout })
    await shown("n2").toMatch(/job on its successor n1: \d{4}-.* UTC/)
    await shown("s1").toMatch(/job on its successor site south: \d{4}-.* UTC/)
    expect(await placement("n1")).toEqual(usual)
  })

  it("brings the ticket back when a start fails at the other site", async () => {
    await placed("n1", usual)
    writeFileSync(broken("s1"), "")
    const { status, output } = await run("n2", "rehearse job --yes --hold 0")
    expect(output).toContain("problem: job failed on s1")
    expect(status).toBe(1)
    expect(await placement("n1")).toEqual(usual)
  })
})
