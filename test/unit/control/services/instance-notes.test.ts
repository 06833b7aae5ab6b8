import { afterEach, expect, test, vi } from "vitest"
import { InstanceNotes } from "../../../../node-agent/control/services/replica/instance-notes.ts"
import type { InstanceNote } from "../../../../node-agent/core/step/replica.ts"
import { Notes } from "../../../../node-agent/resources/notes.ts"
import type { ReplicaResource } from "../../../../node-agent/resources/replica.ts"

afterEach(() => vi.useRealTimers())

test("[RS30] reports changes of the driver's notes, and a failure once it has lasted", () => {
  vi.useFakeTimers()
  const ofDriver = new Notes()
  const reports: (readonly InstanceNote[])[] = []
  const replica = { notes: () => ofDriver.all } as unknown as ReplicaResource
  const notes = new InstanceNotes(replica, (each) => reports.push(each))
  const textsAfter = (time: number) => {
    vi.advanceTimersByTime(time)
    return reports.splice(0).map((each) => each.map(({ text }) => text))
  }
  expect(textsAfter(3_000)).toEqual([[]])
  ofDriver.set("copy", { effect: "info", text: "copying" })
  notes.noteAttempt("start: no such user")
  expect(textsAfter(5_000)).toEqual([["copying"]])
  notes.noteAttempt("start: port in use")
  expect(textsAfter(6_000)).toEqual([["start: port in use", "copying"]])
  notes.noteAttempt(undefined)
  ofDriver.set("copy", undefined)
  expect(textsAfter(1_000)).toEqual([[]])
  notes.close()
})
