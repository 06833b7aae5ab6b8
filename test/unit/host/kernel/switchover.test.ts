// What the kernel is told in the course of a switchover.

import { expect, it } from "vitest"
import { Switchover, type Transition } from "../../../../node-agent/host/kernel/gate/switchover.ts"
import { adjustedInstant, serviceName } from "../../../../protocol/units.ts"

it("[G13] an address drains until its gate has closed, and stays quiet beyond the end of its stop", () => {
  let isOpen = true
  const sent: string[] = []
  const switchover = new Switchover({
    addresses: () => new Map([[serviceName("web"), ["192.0.2.1"]]]),
    isOpen: () => isOpen,
    now: () => adjustedInstant(0),
    send: (order) => void sent.push(order),
  })
  const sentAfter = (transition: Transition | undefined) => {
    switchover.set(() => transition)
    switchover.endDrains()
    return sent.splice(0)
  }
  expect(sentAfter("stopping")).toEqual(["quiet", "drain"])
  expect(sentAfter("stopping")).toEqual([])
  isOpen = false
  expect(sentAfter("stopping")).toEqual(["admit"])
  switchover.extend()
  expect(sentAfter(undefined)).toEqual(["quiet", "quiet"])
  switchover.extend()
  expect(sent).toEqual([])
  expect(switchover.quietAddresses()).toEqual(["192.0.2.1"])
})
