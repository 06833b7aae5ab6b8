/**
 * The cases of `npm run test:vm -- mirror`, which starts this program in namespaces of its own. Each case gets the
 * README's pair on each kernel. The logs of a failure are kept.
 */
import { mkdirSync, renameSync, rmSync } from "node:fs"
import { join } from "node:path"
import { parseArgs } from "node:util"
import { reasonOf } from "../../../protocol/result.ts"
import { now } from "../../support/cluster/waiting.ts"
import { createWorkplace, endEverythingAtExit, removeWorkplace } from "../../support/cluster/workplace.ts"
import { mirrorCases } from "./cases.ts"
import { fetchKernelOf, type Kernel, kernels, versionOf } from "./debian.ts"
import { type FaultKind, faults } from "./faults.ts"
import { Lab } from "./lab.ts"
import { Stage } from "./stage.ts"

const text = { type: "string" } as const
const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    kernel: text,
    seed: text,
    faults: text,
    first: text,
    only: text,
    choose: text,
    "keep-going": { type: "boolean" },
    verbose: { type: "boolean" },
  },
})

function say(line: string): void {
  process.stdout.write(`${line}\n`)
}

/** The entries of a list with commas, or all. */
function chosen<T extends string>(list: string | undefined, all: readonly T[]): readonly T[] {
  const unknown = list?.split(",").find((name) => !all.some((each) => each === name))
  if (unknown !== undefined) throw new Error(`unknown: ${unknown}; there are ${all.join(", ")}`)
  return list?.split(",").flatMap((name) => all.filter((each) => each === name)) ?? all
}

const plan = {
  seed: Number(values.seed ?? 1),
  count: Number(values.faults ?? 100),
  first: Number(values.first ?? 1),
  kinds: chosen(values.only, Object.keys(faults) as FaultKind[]),
  choices: values.choose?.split(",") ?? [],
  keepsGoing: values["keep-going"] === true,
}
if (!Number.isInteger(plan.seed) || !(plan.count > 0)) throw new Error("--seed and --faults need a number")
if (!(plan.first >= 1 && plan.first <= plan.count)) throw new Error(`--first must be from 1 to ${plan.count}`)
const chosenKernels = chosen(values.kernel, Object.keys(kernels) as Kernel[])

endEverythingAtExit()
const workplace = await createWorkplace("mirror")
const lab = await Lab.create(workplace, chosenKernels[0] ?? "oldest")
let wrong = 0
try {
  await lab.form()
  const formed = await lab.save()
  for (const kernel of chosenKernels) {
    lab.useKernel(kernel)
    const stage = new Stage(lab, formed)
    for (const [name, mirrorCase] of Object.entries(mirrorCases)) {
      if (!positionals.includes(name)) continue
      const from = now()
      try {
        await stage.play(mirrorCase, { say, plan })
        const version = versionOf(fetchKernelOf(kernel))
        say(`ok   ${name} on Linux ${version} after ${Math.round((now() - from) / 1000)} s`)
      } catch (cause) {
        wrong += 1
        say(`FAIL ${name} on the ${kernel} kernel: ${reasonOf(cause)}`)
        await lab.logState()
        await lab.off()
      }
      const folder = join(workplace.directory, `${name.replace("/", "-")}-${kernel}`)
      mkdirSync(folder)
      for (const guest of lab.guests) renameSync(guest.logFile, join(folder, `${guest.name}.log`))
    }
    await lab.off()
  }
} catch (cause) {
  wrong += 1
  say(`FAIL the lab: ${reasonOf(cause)}`)
}
await lab.off()
rmSync(lab.a1.files.root)
if (wrong === 0 && values.verbose !== true) removeWorkplace(workplace)
else say(`     the logs are in ${workplace.directory}`)
process.exit(wrong === 0 ? 0 : 1)
