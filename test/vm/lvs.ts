/** The manual's recipe that keeps LVS in keepalived. It needs a kernel with IPVS. `guest-lvs.sh` has the course. */
import { execFileSync } from "node:child_process"
import { appendFileSync, mkdirSync, readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { createWorkplace, removeWorkplace } from "../support/cluster/workplace.ts"
import { installMissing } from "../support/install/packages.ts"
import { instance } from "../support/migration/keepalived-files.ts"
import { needs } from "../support/needs.ts"
import { installProgram, installWithDependencies, makeImage, packFolder, which } from "./image.ts"
import { runMachine } from "./machine.ts"

const server = (port: number, method: string, real: string): string =>
  `virtual_server 10.0.0.57 ${port} {\nlb_algo rr\nlb_kind ${method}\nprotocol TCP\nreal_server ${real} 80 {\nTCP_CHECK {\n}\n}\ndelay_loop 1\n}\n`
/** The second address is the gateway of the server behind NAT. */
const configuration = `${instance("@a1 priority 150\nvirtual_ipaddress_excluded {\n10.1.0.1/24\n}")}
${server(80, "DR", "10.0.0.11")}${server(81, "NAT", "10.1.0.12")}`

export async function balanceLoad(
  folder: string,
  say: (text: string) => void,
  trace: (text: string) => void,
): Promise<void> {
  installMissing(
    needs.filter(({ package: name }) => ["keepalived", "procps", "iproute2"].includes(name ?? "")),
  )
  const workplace = await createWorkplace("lvs")
  const image = makeImage(workplace.program, folder)
  const root = join(folder, "more")
  for (const name of ["lab", "modules"]) mkdirSync(join(root, name), { recursive: true })
  importPair(join(root, "lab"), workplace.program)
  removeWorkplace(workplace)
  for (const name of ["keepalived", "pgrep", "ip"]) installProgram(root, `usr/bin/${name}`, which(name))
  installProgram(root, "init", join(import.meta.dirname, "guest-lvs.sh"))
  const modules = ["veth", "bridge", "ip_vs_rr"].flatMap((name) =>
    installWithDependencies(name, join(root, "modules")),
  )
  writeFileSync(join(root, "modules/lvs"), modules.join("\n"))
  // The kernel unpacks one archive after the other.
  packFolder(root, `${root}.cpio`)
  appendFileSync(image.archive, readFileSync(`${root}.cpio`))
  const scenario = { watchdog: "softdog", fault: "leave", expected: "unharmed", why: "LVS" } as const
  const { kind, lines } = await runMachine(image, { ...scenario, hasOwnTime: true, memory: 1536, limit: 900 })
  for (const line of lines) (line.includes(" ok ") ? say : trace)(`     ${line}`)
  if (kind !== "unharmed") throw new Error(lines.slice(-70).join("\n"))
}

/** Makes the draft, and the files of a cluster without services in which a2 breaks ties. */
function importPair(cwd: string, program: string): void {
  const run = (words: string): string =>
    execFileSync(process.execPath, [program, ...words.split(" ")], { cwd, encoding: "utf8", stdio: "pipe" })
  writeFileSync(join(cwd, "keepalived.conf"), configuration)
  run("import keepalived a2=keepalived.conf a1=keepalived.conf --link a1=10.0.0.1 --link a2=10.0.0.2")
  let [text = ""] = readFileSync(join(cwd, "draft.toml"), "utf8").split("[[check]]")
  for (const node of ["a2", "a1"])
    text = text.replace(/placeholder-\d-0+/, run(`keygen ${node}.key`).trim().split("\n").at(-1) ?? "")
  for (const node of ["a2", "a1"]) {
    writeFileSync(join(cwd, `${node}.toml`), text)
    const files = `--config ${node}.toml --key ${node}.key --ring-key ring.key --state-dir ${node}`
    run(`init --node ${node} ${files}${node === "a2" ? " --new-ring-key" : ""}`)
  }
}
