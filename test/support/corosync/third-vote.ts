/** Where the third vote of a Corosync cluster comes from: the original server, or the witness. */
import { writeFileSync } from "node:fs"
import { join } from "node:path"
import { childrenOf, run } from "../cluster/child.ts"
import { waitFor } from "../cluster/waiting.ts"
import { Authority } from "../equipment/certificates.ts"
import { type CorosyncMachines, third, thirdAddress } from "./machines.ts"

export interface ThirdVote {
  readonly title: string
  /** The server that corosync-qdevice uses. */
  readonly host: string
  /** Sets everything up, and starts what runs outside the nodes. */
  prepare(machines: CorosyncMachines): Promise<void>
  /** Restarts it. */
  startServer(machines: CorosyncMachines): Promise<void>
  /** Starts what runs on a node beside corosync-qdevice. */
  startNode(machines: CorosyncMachines, node: string): void
  /** Kills it with `kill -9`. It is then restarted, as under systemd. */
  readonly killOnNode?: (machines: CorosyncMachines, node: string) => void
}

/** `corosync-qnetd` as Debian packages it. */
export const originalServer: ThirdVote = {
  title: "corosync-qnetd",
  host: thirdAddress,
  prepare: (machines) => originalServer.startServer(machines),
  startServer: async (machines) => {
    machines.start(third, "server", ["corosync-qnetd", "-f", "-s", "off", "-c", "off"])
  },
  startNode: () => undefined,
}

const witnessName = "witness.example"
const witnessPort = 8787
const httpsProxy = join(import.meta.dirname, "../pages/https-proxy.ts")

/** `quorumbeat qnetd` on each node, set up by the commands of the manual, and a witness behind HTTPS. */
export function witnessVote(
  program: string,
  validity?: { readonly from: number; readonly to: number },
): ThirdVote {
  const quorumbeat = (...parameters: readonly string[]) => [process.execPath, program, ...parameters]
  const startServer = async (machines: CorosyncMachines): Promise<void> => {
    const files = ["--key", machines.file("witness.key"), "--credential-file", machines.file("credential")]
    const place = ["--listen", `127.0.0.1:${witnessPort}`, "--state-dir", machines.file("witness")]
    machines.start(third, "server", quorumbeat("witness", ...place, ...files))
    await listening(machines, witnessPort)
  }
  return {
    title: "quorumbeat qnetd",
    host: "127.0.0.1",
    prepare: async (machines) => {
      await run(quorumbeat("keygen", "--witness", machines.file("witness.key")))
      await run(quorumbeat("keygen", "--credential", machines.file("credential")))
      const authority = new Authority(machines.plan.directory)
      const { cert, key } =
        validity === undefined ? authority.issue(witnessName) : authority.issueFor(witnessName, validity)
      writeFileSync(machines.file("https.pem"), cert)
      writeFileSync(machines.file("https.key"), key, { mode: 0o400 })
      const proxy = [httpsProxy, machines.file("https.pem"), machines.file("https.key"), String(witnessPort)]
      machines.start(third, "proxy", [process.execPath, ...proxy])
      await startServer(machines)
      await listening(machines, 443)
      for (const node of machines.nodes) {
        machines.of(node).run("sh", "-c", `echo "${thirdAddress} ${witnessName}" >>/etc/hosts`)
        machines.of(node).run("cp", authority.file, "/etc/quorumbeat/witness-ca.pem")
      }
      const [first = "", ...others] = machines.nodes
      const known = ["--url", `https://${witnessName}`, "--credential-file", machines.file("credential")]
      const conf = ["--corosync-conf", machines.file(first, "corosync.conf")]
      const said = machines.of(first).run(...quorumbeat("qnetd", "register", ...known, ...conf))
      const [, token = ""] = /quorumbeat qnetd install (\S+)/.exec(said) ?? []
      for (const node of others) machines.of(node).run(...quorumbeat("qnetd", "install", token))
    },
    startServer,
    startNode: (machines, node) => {
      machines.start(node, "bridge", ["sh", "-c", restarted(quorumbeat("qnetd"))])
    },
    killOnNode: (machines, node) => {
      const [running] = childrenOf(machines.of(node).pidOf(machines.of(node).child("bridge")))
      if (running !== undefined) process.kill(running, "SIGKILL")
    },
  }
}

async function listening(machines: CorosyncMachines, port: number): Promise<void> {
  const program = ["bash", "-c", `exec 3<>/dev/tcp/127.0.0.1/${port}`]
  await waitFor({ what: `port ${port} of the witness`, limit: 15_000, interval: 100 }, () => {
    return machines.of(third).succeeds(...program) || undefined
  })
}

/** The process is restarted when it exits, as under systemd. */
function restarted(program: readonly string[]): string {
  return `while :; do ${program.join(" ")}; sleep 0.1; done`
}
