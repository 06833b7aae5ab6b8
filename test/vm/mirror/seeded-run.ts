/**
 * Draws faults from a seed while a client writes. After each, the pair must become healthy by itself, have every
 * acknowledged write, and have two equal images. The seed fixes the faults, but not the timing of the guests.
 */
import { createRandom } from "../../../node-agent/core/step/random.ts"
import { pick, shuffled } from "../../chaos/chance.ts"
import { now } from "../../support/cluster/waiting.ts"
import { type FaultKind, faults } from "./faults.ts"
import { Ledger } from "./ledger.ts"
import type { MirroredService } from "./service.ts"

export interface RunPlan {
  readonly seed: number
  readonly count: number
  /** The number of the fault at which an interrupted run continues. */
  readonly first?: number
  readonly kinds: readonly FaultKind[]
  /** Choices that are taken whenever a fault offers them. */
  readonly choices: readonly string[]
  /** After a failure, the run goes on from a fresh cluster. */
  readonly keepsGoing: boolean
}

/** Throws at the first failure, or at the end if the run keeps going. */
export async function runFaults(
  service: MirroredService,
  plan: RunPlan,
  say: (text: string) => void,
): Promise<void> {
  const { lab } = service
  const skipped = (plan.first ?? 1) - 1
  const count = plan.count - skipped
  const fresh = plan.keepsGoing ? await lab.save() : undefined
  let ledger = new Ledger(lab)
  let acknowledged = 0
  let failures = 0
  try {
    let primary = await service.settled()
    for (const [index, kind] of [...drawKinds(plan).entries()].slice(skipped)) {
      const words = [`${index + 1}. ${kind}`]
      const random = createRandom(plan.seed * 100_000 + index + 1)
      const draw = <T>(choices: Readonly<Record<string, T>>): T => {
        const keys = Object.keys(choices)
        const drawn = pick(random, keys)
        const key = keys.find((each) => plan.choices.includes(each)) ?? drawn
        words.push(key)
        return choices[key] as T
      }
      const from = now()
      const time = new Date().toISOString().slice(11, 19)
      const report = (result: string): void =>
        say(`     ${time} ${words.join(", ")}: ${result} after ${Math.round((now() - from) / 1000)} s`)
      try {
        await ledger.served()
        for (const guest of lab.guests) guest.log(`LAB fault ${words[0]}, and the primary is ${primary.name}`)
        await faults[kind]({ lab, service, ledger, primary, standby: lab.other(primary), draw })
        primary = await ledger.judge(service)
        report("ok")
      } catch (cause) {
        report("FAILED")
        if (fresh === undefined) throw cause
        say(`     ${cause}`)
        failures += 1
        await lab.logState()
        ledger.close()
        acknowledged += ledger.total
        await lab.restore(fresh)
        ledger = new Ledger(lab)
        primary = await service.settled()
      }
    }
  } finally {
    ledger.close()
  }
  if (failures > 0) throw new Error(`${failures} of ${count} faults with seed ${plan.seed}`)
  say(
    `     seed ${plan.seed}: ${count} faults, ${acknowledged + ledger.total} acknowledged writes, none lost`,
  )
}

/** How often a kind is in each round, if not once. The other kinds need a boot, which takes long in emulation. */
const shares: Partial<Record<FaultKind, number>> = {
  link: 3,
  reset: 2,
  "frozen-agent": 2,
  "full-disk": 2,
  memory: 2,
}

/** Each round has every kind, so that a short run has them all. */
function drawKinds({ seed, count, kinds }: RunPlan): readonly FaultKind[] {
  const random = createRandom(seed)
  const drawn: FaultKind[] = []
  const round = kinds.flatMap((kind) => Array<FaultKind>(shares[kind] ?? 1).fill(kind))
  while (drawn.length < count) drawn.push(...shuffled(random, round))
  return drawn.slice(0, count)
}
