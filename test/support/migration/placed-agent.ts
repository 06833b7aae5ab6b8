/** `ocf:test:Placed`, a mock that is cheap enough for dozens of resources. Its entries are `RESOURCE.NODE`. */
import { mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs"
import { join } from "node:path"

export class PlacedAgent {
  readonly #folder: string

  constructor(folder: string) {
    this.#folder = folder
    for (const name of ["running", "faults"]) mkdirSync(join(folder, name))
    writeFileSync(join(folder, "starts"), "")
    const script = `#!/bin/sh
read node < /proc/sys/kernel/hostname
entry=$OCF_RESOURCE_INSTANCE.$node
state=${folder}/running/$entry
fault=${folder}/faults/$entry
case $1 in
  meta-data) echo '<resource-agent name="Placed"><version>1.0</version><parameters/><actions/></resource-agent>' ;;
  start) [ ! -e $fault ] || . $fault; : > $state; echo $entry >> ${folder}/starts ;;
  stop) rm -f $state ;;
  monitor) [ -e $state ] || exit 7 ;;
esac
`
    writeFileSync(join(folder, "Placed"), script, { mode: 0o755 })
  }

  running(): readonly string[] {
    return readdirSync(join(this.#folder, "running"))
  }

  /** The starts that have succeeded since the last call. */
  takeStarts(): readonly string[] {
    const file = join(this.#folder, "starts")
    const starts = readFileSync(file, "utf8").split("\n").slice(0, -1)
    writeFileSync(file, "")
    return starts
  }

  crash(resource: string, node: string): void {
    rmSync(join(this.#folder, "running", `${resource}.${node}`), { force: true })
  }

  /** Each start first runs this shell code. */
  breakStart(resource: string, node: string, code: string): void {
    writeFileSync(join(this.#folder, "faults", `${resource}.${node}`), code)
  }
}
