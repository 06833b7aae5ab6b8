/** [O7] Why a site would not start the services of a ticket that it gets. */
import { expect, it } from "vitest"
import { ticketObstacles } from "../../../node-agent/status/preview/ticket-move.ts"
import type { NodeStatus } from "../../../node-agent/status/report/status.ts"
import { service } from "../../support/config-builder.ts"
import { configOf, selfLease } from "../../support/layouts.ts"

/** What node 3 says, which is at site south with node 4. */
const status = {
  node: { id: 3, name: "n3", site: "south", standby: false },
  peers: [
    { id: 4, name: "n4", site: "south", state: "alive", standby: false },
    { id: 1, name: "n1", site: "north", state: "alive", standby: false },
  ],
  maintenance: false,
  rights: { mandates: [] },
  services: [{ name: "ledger", maintenance: false, unable: [] }],
}
const [second, ...others] = status.peers
const ledger = { name: "ledger", maintenance: false }
const unable = [{ node: "n3", cause: "no-program", detail: "no ledgerctl" }]

it.each([
  { what: "all is well", change: {}, expected: [] },
  { what: "one node is down", change: { peers: [{ ...second, state: "down" }, ...others] }, expected: [] },
  {
    what: "the site is in maintenance",
    change: { maintenance: true },
    expected: ["site south is in maintenance"],
  },
  {
    what: "the service is",
    change: { services: [{ ...ledger, maintenance: true, unable: [] }] },
    expected: ["ledger is in maintenance at site south"],
  },
  {
    what: "one node is unable and the other in standby",
    change: { peers: [{ ...second, standby: true }, ...others], services: [{ ...ledger, unable }] },
    expected: ["no node of site south is able to run ledger: n3 is unable: no ledgerctl, n4 is in standby"],
  },
])("$what", ({ change, expected }) => {
  const reported = { ...status, ...change } as unknown as NodeStatus
  expect(ticketObstacles(reported, configOf("2x2"), "main")).toEqual(expected)
  expect(ticketObstacles({ ...reported, maintenance: false }, configOf("2x2"), "other")).toEqual([])
})

it("one service that would start is reason enough for the ticket to come", () => {
  const config = configOf("2x2", { service: ["archive", "ledger"].map((name) => service(name, selfLease)) })
  const other = { node: "n4", cause: "no-program", detail: "no archivectl" }
  const archive = { name: "archive", maintenance: false, unable: [...unable, other] }
  const reported = { ...status, services: [archive, ...status.services] } as unknown as NodeStatus
  expect(ticketObstacles(reported, config, "main")).toEqual([])
})
