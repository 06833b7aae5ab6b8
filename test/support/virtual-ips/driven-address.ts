/** An `IpResource` in a namespace, driven line by line (`address-driver.ts`). Exits with the test that created it. */
import { join } from "node:path"
import { createInterface } from "node:readline"
import { onTestFinished } from "vitest"
import type { Namespaces } from "../namespaces.ts"

export interface DrivenAddress {
  /** Sends a line and resolves with the driver's answer. */
  readonly says: (command: string) => Promise<string>
  /** Lines that the resource printed for the log. */
  readonly printed: readonly string[]
}

export async function driveAddress(
  network: Namespaces,
  machine: string,
  {
    address,
    prefix,
    device,
  }: { readonly address: string; readonly prefix: number; readonly device?: string },
): Promise<DrivenAddress> {
  const program = join(import.meta.dirname, "address-driver.ts")
  const given = [address, String(prefix), ...(device === undefined ? [] : [device])]
  const child = network.spawn(machine, process.execPath, [program, ...given])
  onTestFinished(() => {
    child.kill("SIGKILL")
  })
  const printed: string[] = []
  let answered: (line: string) => void = () => undefined
  const next = () =>
    new Promise<string>((resolve) => {
      answered = resolve
    })
  if (child.stdout === null) throw new Error("no standard output")
  const ready = next()
  createInterface({ input: child.stdout }).on("line", (line) => {
    if (line.startsWith("printed ")) printed.push(line)
    else answered(line)
  })
  await ready
  const says = (command: string): Promise<string> => {
    const answer = next()
    child.stdin?.write(`${command}\n`)
    return answer
  }
  return { says, printed }
}
