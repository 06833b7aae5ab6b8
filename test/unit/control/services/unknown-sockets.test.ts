/** SPEC GB2.5. The node's sockets, the answers of systemd and the pace of the checks are mocked. */

import { expect, onTestFinished, test, vi } from "vitest"
import { GateBypass } from "../../../../node-agent/control/fence/gate-bypass.ts"
import { assert } from "../../../../protocol/assert.ts"
import { configOf } from "../../../support/layouts.ts"

test.each(["systemd answers", "the sockets are closed"])(
  "[GB2] a search that keeps failing is an impairment, and stops nothing, until %s",
  async (repair) => {
    onTestFinished(() => void vi.restoreAllMocks())
    const listed = { packet: [], dhcp: [], xdp: 1 }
    const answer = { units: [], roots: [], isComplete: false }
    let now = 0
    let scheduled: (check: () => void) => void = () => undefined
    vi.spyOn(process.hrtime, "bigint").mockImplementation(() => BigInt(now) * 1_000_000n)
    const [service] = configOf("1x2").services
    assert(service !== undefined, "the layout has a service")
    const emit = vi.fn()
    const bypass = new GateBypass(
      service,
      { runtimeDirectory: "/nonexistent", emit },
      {
        ungatedSockets: () => listed,
        delegatesOf: async () => answer,
        atNextTick(_, next) {
          scheduled(next)
          return () => undefined
        },
      },
    )
    let check = (): void => bypass.begin()
    async function causeAfter(seconds: number): Promise<string | undefined> {
      for (const end = now + 1_000 * seconds; now < end; now += 1_000)
        check = await new Promise<() => void>((resolve) => {
          scheduled = resolve
          check()
        })
      return bypass.found?.cause
    }
    expect(await causeAfter(50)).toBeUndefined()
    expect(await causeAfter(20)).toBe("unknown-sockets")
    expect(await bypass.obstacle()).toBeUndefined()
    if (repair === "systemd answers") answer.isComplete = true
    else listed.xdp = 0
    expect(await causeAfter(60)).toBeUndefined()
    expect(emit).not.toHaveBeenCalled()
  },
)
