import { expect, it } from "vitest"
import { type LoggedStep, StepLog } from "../../../../node-agent/host/flight/step-log.ts"
import { instant, nodeId, serviceName } from "../../../../protocol/units.ts"

const bytes = (length: number, value: number): Uint8Array => new Uint8Array(length).fill(value)
const self = nodeId(7)
const send = { kind: "send", to: nodeId(65_535), link: "wan", bytes: bytes(700, 2) } as const

const renewal = (service: string, epoch: string, deadline: number) =>
  ({ kind: "write-lease", service: serviceName(service), epoch, deadline: instant(deadline) }) as const
const timerStep = (...effects: LoggedStep["effects"]): LoggedStep => ({
  ...{ at: instant(6000), event: { kind: "deadline-reached" } },
  ...{ effects, opened: [], sealed: [] },
})

const steps: readonly LoggedStep[] = [
  {
    at: instant(1234.567891),
    event: { kind: "datagram-received", link: "wan", bytes: bytes(9, 1) },
    effects: [send, { ...send, link: 3, bytes: bytes(0, 0), slot: 0 }],
    opened: [undefined, bytes(40, 3), bytes(0, 0)],
    sealed: [bytes(600, 4)],
  },
  {
    at: instant(2000),
    event: { kind: "persisted", write: 5 },
    effects: [{ kind: "keep-record", reason: "right-lost" }, send],
    ...{ opened: [], sealed: [bytes(1, 5)] },
  },
  { at: instant(3000), event: { kind: "deadline-reached" }, effects: [], opened: [], sealed: [] },
  {
    at: instant(4000),
    event: { kind: "deadline-reached" },
    effects: Array.from({ length: 300 }, () => send),
    ...{ opened: [], sealed: [] },
  },
  {
    at: instant(5000),
    event: { kind: "service-stopped", service: serviceName("π"), operation: 1 },
    ...{ effects: [], opened: [], sealed: [] },
  },
  {
    at: instant(5500),
    event: { kind: "datagram-received", link: "wan", bytes: bytes(9, 1), address: "192.0.2.3" },
    ...{ effects: [], opened: [], sealed: [] },
  },
  timerStep(renewal("a", "1.2", 6400.125), send, renewal("b", "1.3", 6400.5)),
  timerStep(renewal("b", "1.4", 6600), renewal("a", "1.2", 6600)),
]

it("has each step as it was, whatever it is kept as", () => {
  const log = new StepLog(1 << 20)
  const parsed = () =>
    Buffer.concat([...log.lines(self)])
      .toString()
      .trimEnd()
      .split("\n")
      .map((line) => JSON.parse(line))
  for (const step of steps) log.add(self, step)
  expect(parsed()).toEqual(
    steps.map(({ at, event, effects, opened, sealed }) => {
      const short = (each: object) =>
        "bytes" in each ? { ...each, bytes: (each.bytes as Uint8Array).length } : each
      const text = (body: Uint8Array | undefined) =>
        body === undefined ? null : Buffer.from(body).toString("base64")
      const datagrams = [event, ...effects].flatMap((each) => ("bytes" in each ? [each.bytes] : []))
      return {
        ...{
          t_ns: String(Math.round(at * 1e6)),
          node: 7,
          event: short(event),
          effects: effects.map(short),
          at,
        },
        headers: datagrams.map((each) => text(each.subarray(0, 32))),
        ...{ opened: opened.map(text), sealed: sealed.map(text) },
      }
    }),
  )
  log.clear()
  expect([...log.lines(self)]).toEqual([])
})

it("stores a renewal in a few bytes, so that many services do not shorten the record", () => {
  const log = new StepLog(1 << 20)
  log.add(
    self,
    timerStep(...Array.from({ length: 32 }, (_, index) => renewal(`s${index}`, "0.0.3.6", 6400.1))),
  )
  expect((1 << 20) - log.room).toBeLessThan(32 * 16)
})

it.each([20, 300])("leaves out a step of %i long datagrams that has no room", (count) => {
  const log = new StepLog(10_000)
  const sealed = Array.from({ length: count }, () => bytes(1_200, 6))
  const long = { ...steps[2], effects: sealed.map(() => send), sealed } as LoggedStep
  const [first] = steps
  if (first === undefined) throw new Error("there are steps")
  expect([log.add(self, first), log.add(self, long), log.add(self, first)]).toEqual([true, false, true])
  const lines = Buffer.concat([...log.lines(self)])
    .toString()
    .trimEnd()
    .split("\n")
  expect(lines.map((line) => JSON.parse(line).event.bytes)).toEqual([9, 9])
})
