/** Finds workerd, the runtime of a self-hosted witness, and tries whether this machine can run it. */
import { spawnSync } from "node:child_process"
import { existsSync, readFileSync } from "node:fs"
import { createRequire } from "node:module"
import { join } from "node:path"
import { tryOr } from "../../../protocol/result.ts"

export type WorkerdTrial =
  | { readonly kind: "absent" }
  | { readonly kind: "runs"; readonly version: string }
  /** Another attempt cannot succeed. */
  | { readonly kind: "unsupported"; readonly reason: string; readonly remedy: string }
  | { readonly kind: "failed"; readonly reason: string }

/** The package quorumbeat-witness puts it next to the program. */
export function packagedWorkerd(): string | undefined {
  return [join(import.meta.dirname, "workerd")].find(existsSync)
}

export function findWorkerd(): string | undefined {
  // npm may not have installed the package, or its binary for this platform.
  return tryOr(() => packagedWorkerd() ?? createRequire(import.meta.url)("workerd").default, undefined)
}

/** In ms. */
const timeout = 30_000
/** A process gets 47 of the 48 bits on x64, and all of them on arm64. */
const addressBitsMin = 47
const elsewhere = "run the witness on another machine or on Cloudflare"

export function tryWorkerd(program: string | undefined, maps: string = "/proc/self/maps"): WorkerdTrial {
  if (program === undefined) return { kind: "absent" }
  const { error, status, signal, stdout, stderr } = spawnSync(program, ["--version"], {
    encoding: "utf8",
    timeout,
  })
  if (error !== undefined) return { kind: "failed", reason: `workerd cannot be run: ${error.message}` }
  if (status === 0) return { kind: "runs", version: stdout.trim() }
  // Its allocator aborts if it cannot map memory at high addresses.
  const bits = addressBits(maps)
  if (bits !== undefined && bits < addressBitsMin)
    return {
      kind: "unsupported",
      reason: `workerd needs a kernel with 48-bit virtual addresses, and this one has ${bits}`,
      remedy: `boot Debian's or Ubuntu's kernel, or ${elsewhere}`,
    }
  if (signal === "SIGILL")
    return {
      kind: "unsupported",
      reason: "workerd uses instructions that this CPU does not have",
      remedy: `give a virtual machine the CPU type of its host, or ${elsewhere}`,
    }
  const ending = signal === null ? `exited with ${status}` : `was killed by ${signal}`
  return { kind: "failed", reason: [`workerd ${ending}`, ...(/.+/.exec(stderr) ?? [])].join(": ") }
}

/** The stack is at the top of a process's address space. */
function addressBits(maps: string): number | undefined {
  if (!existsSync(maps)) return undefined
  const [, start] = /^([\da-f]+)-.*\[stack\]$/m.exec(readFileSync(maps, "utf8")) ?? []
  return start === undefined ? undefined : BigInt(`0x${start}`).toString(2).length
}
