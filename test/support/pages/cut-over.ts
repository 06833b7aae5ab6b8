/**
 * An operator who follows docs/how-to/migrate/keepalived-pacemaker.md word for word, on two containers with systemd, nginx and the old
 * product as Debian installs them. The witness's Cloudflare is a mock.
 */
import { join } from "node:path"
import { expect } from "vitest"
import { now } from "../cluster/waiting.ts"
import { createWorkplace, removeWorkplace, type Workplace } from "../cluster/workplace.ts"
import type { Container } from "../containers/container.ts"
import { Containers, nginx } from "../containers/containers.ts"
import type { Software } from "../containers/image.ts"
import { VirtualIpWatch } from "../containers/virtual-ip-watch.ts"
import { type Block, blocksBelow } from "./pages.ts"
import { nameThePages, ReadmeWalk, stepsOf } from "./readme-walk.ts"

/** The commands below a heading of the page. */
export function blocksAt(heading: string): readonly Block[] {
  return blocksBelow("docs/how-to/migrate/keepalived-pacemaker.md", heading)
}

export class CutOver {
  readonly containers: Containers
  readonly a1: Container
  readonly a2: Container
  readonly watch: VirtualIpWatch
  readonly #workplace: Workplace

  /** `software` is that of the old product. */
  static async create(label: string, software: Software): Promise<CutOver> {
    return new CutOver(await createWorkplace(label), software)
  }

  private constructor(workplace: Workplace, { copied = [], configured = [] }: Software) {
    this.#workplace = workplace
    this.containers = new Containers(workplace, {
      names: ["a1", "a2"],
      copied: ["curl", "procps", ...copied],
      configured: [...nginx, ...configured],
    })
    this.a1 = this.containers.of("a1")
    this.a2 = this.containers.of("a2")
    this.watch = new VirtualIpWatch(this.containers, "10.0.0.50", join(workplace.directory, "watch"))
  }

  /** Ends with the README's steps that the page asks for: the package and the witness. */
  async start(): Promise<void> {
    await this.containers.start()
    await this.containers.startCloudflare()
    nameThePages(this.containers.all)
    const steps = stepsOf("## nginx with failover")
    const init = steps.findIndex(({ command }) => command.startsWith("quorumbeat init"))
    await new ReadmeWalk(this.containers).follow(steps.slice(0, init))
  }

  /** Lets root on a1 log in to a2. */
  async allowSsh(): Promise<void> {
    const key = await this.a1.must("ssh-keygen -qN '' -t ed25519 -f .ssh/id_ed25519; cat .ssh/*.pub")
    this.a2.write("/etc/ssh/authorized_keys", key)
    this.a2.write(
      "/etc/ssh/sshd_config",
      "Subsystem sftp internal-sftp\nAuthorizedKeysFile /etc/ssh/authorized_keys\n",
    )
    await this.a2.must("useradd --system sshd; ssh-keygen -A; systemctl start ssh")
    await this.a1.must("ssh-keyscan a2 >.ssh/known_hosts")
  }

  /** Runs each block on the machines that the page names, and returns what they print. */
  async follow(...blocks: readonly (Block | undefined)[]): Promise<string> {
    let printed = ""
    for (const block of blocks) {
      if (block === undefined || block.machines.length === 0) throw new Error("the page lacks a step")
      for (const machine of block.machines) printed += await this.containers.of(machine).must(block.text)
    }
    return printed
  }

  /** `init` and `join` start the agents only on a terminal. */
  async buildCluster(): Promise<void> {
    const [init, join, check] = blocksAt("## Build the cluster")
    const first = this.a1.atTerminal(init?.text.trim() ?? "")
    const printed = await first.shows(/quorumbeat join qb1.*(?=\n)/)
    expect(printed.replace(/qb1\S+/, "TOKEN")).toBe(join?.text.trim())
    for (const { status, output } of await Promise.all([first.ended, this.a2.atTerminal(printed).ended])) {
      expect(status, output).toBe(0)
    }
    expect(await this.follow(check)).toContain("every node can run its services")
  }

  /** Prints the client's longest wait from the start of `action` until `node` serves it steadily. */
  async timed(what: string, node: string, action: () => Promise<unknown>): Promise<void> {
    const from = now()
    await action()
    await this.watch.servedBy(node)
    process.stdout.write(`${what}: the client's gap was ${Math.round(this.watch.gapSince(from))} ms\n`)
    expect(this.watch.takeOverlaps()).toEqual([])
  }

  /** Presses Ctrl-C when a block on a1 has printed `moment`, and then runs the block again. */
  async interruptAndRepeat(block: Block | undefined, moment: string): Promise<void> {
    this.a1.write("/etc/block.sh", block?.text ?? "")
    const terminal = this.a1.atTerminal("sh -e /etc/block.sh")
    await terminal.shows(moment)
    terminal.pressCtrlC()
    await terminal.ended
    await this.follow(block)
  }

  /** The operator has forgotten to stop the old product. */
  async refusesCutOver(): Promise<void> {
    const { status, output } = await this.a1.run("quorumbeat import apply draft.toml --yes")
    expect(status, output).toBe(1)
    expect(await this.a1.must("cat /etc/quorumbeat/cluster.toml")).not.toContain("[[service]]")
    await this.watch.servedBy("a1")
  }

  async survivesNextFailure(): Promise<void> {
    await this.a1.until("quorumbeat status | grep -z 'healthy.*next failure  *survived'")
  }

  /** What `systemctl VERB UNIT` says on a1 and a2. */
  states(verb: "is-active" | "is-enabled", unit: string): Promise<readonly string[]> {
    return Promise.all(
      this.containers.all.map(async (node) => (await node.run(`systemctl ${verb} ${unit}`)).output.trim()),
    )
  }

  async end(): Promise<void> {
    await this.watch.end()
    await this.containers.end()
    removeWorkplace(this.#workplace)
  }
}
