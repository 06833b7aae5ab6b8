// When the sets for a switchover are written. Each write blocks the ring for about a millisecond.

import { expect, it } from "vitest"
import { Switchover, type Transition } from "../../../../node-agent/host/kernel/gate/switchover.ts"
import { adjustedInstant, serviceName } from "../../../../protocol/units.ts"

it("[G13] the end of a stop is written with the next check, so that it does not delay the report", () => {
  const web = serviceName("web")
  const deadlines = new Map([[web, adjustedInstant(400)]])
  let writes = 0
  const switchover = new Switchover({
    addresses: () => new Map([[web, ["192.0.2.1"]]]),
    deadlines,
    now: () => adjustedInstant(0),
    send: () => {
      writes += 1
    },
  })
  const writesAfter = (transition: Transition | undefined): number => {
    switchover.set(() => transition)
    switchover.writeBegun()
    switchover.writeEnded()
    return writes
  }
  expect(writesAfter("stopping")).toBe(1)
  deadlines.clear()
  expect(writesAfter("stopping")).toBe(2)
  expect(writesAfter(undefined)).toBe(2)
  switchover.extend()
  switchover.extend()
  expect(writes).toBe(3)
})
