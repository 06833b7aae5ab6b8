/** The events that the witness derives from the sites' reports about a service. */
import { describe, expect, test } from "vitest"
import { epoch, incarnation, nodeId, serviceName, siteId, wallTime } from "../../../../../protocol/units.ts"
import type { Summary } from "../../../../../protocol/witness/summaries.ts"
import { noteServices, type ServiceWatches } from "../../../../../worker/cluster/watch/services.ts"

function summary(site: string, state: string, owner: number | undefined, at: number): Summary {
  const report = {
    name: serviceName("ledger"),
    state,
    owner: owner === undefined ? undefined : nodeId(owner),
    epoch: epoch(at),
  }
  return {
    cluster: "plant-7",
    node: nodeId(1),
    incarnation: incarnation(1),
    counter: 1,
    challenge: "",
    site: siteId(site),
    configuration: { version: 1, checksum: "" },
    view: undefined,
    state: { voice: "held", tickets: [], nodes: [], services: [report] },
    events: [],
    highest: [],
    claims: [],
  }
}

/** The events of each summary in turn. */
function eventsOf(...summaries: readonly Summary[]): readonly string[][] {
  let services: ServiceWatches = {}
  return summaries.map((each, index) => {
    const noted = noteServices(services, each, (node) => `n${node}`, wallTime(1000 + index))
    services = noted.services
    return noted.events.map(({ kind, detail }) => `${kind}: ${detail}`)
  })
}

const north = (state = "running") => summary("north", state, 1, 3)
const south = (state = "running") => summary("south", state, state === "running" ? 3 : undefined, 4)
const takeover = ["service-started: on n3", "takeover: from n1 to n3"]
const dual = "dual-active: active on n3 (ticket epoch 4) and on n1 of site north (ticket epoch 3)"

describe("[S22] a service that two sites report as running", () => {
  test("a late report of the old site after a takeover is not dual active", () => {
    expect(eventsOf(north(), south(), north(), north("stopping"), south())).toEqual([
      [],
      takeover,
      [],
      [],
      [],
    ])
  })

  test("the second report at the lower epoch raises one event, and the end another", () => {
    const events = eventsOf(
      north(),
      south(),
      north(),
      south(),
      north(),
      north(),
      south(),
      north("stopped"),
      north(),
    )
    expect(events).toEqual([
      [],
      takeover,
      [],
      [],
      [dual],
      [],
      [],
      ["dual-active-ended: one of the two stopped"],
      [],
    ])
  })

  test("a report at a higher epoch is a takeover, even if the other site still reports the service", () => {
    expect(eventsOf(north(), south(), summary("north", "running", 1, 5))).toEqual([
      [],
      takeover,
      ["service-started: on n1", "takeover: from n3 to n1"],
    ])
  })

  test("it also ends when the site with the higher epoch stops the service", () => {
    const events = eventsOf(north(), south(), north(), north(), south("stopped"))
    expect(events.slice(3)).toEqual([[dual], ["dual-active-ended: one of the two stopped"]])
  })
})

test("each start of a service is an event of its own, also on the same node in the same ring", () => {
  let services: ServiceWatches = {}
  const ids = ["failed", "running", "failed", "running"].flatMap((state, index) => {
    const noted = noteServices(services, north(state), String, wallTime(index))
    services = noted.services
    return noted.events.map(({ id }) => id)
  })
  expect(new Set(ids).size).toBe(2)
})
