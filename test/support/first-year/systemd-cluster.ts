/**
 * The README's cluster on machines with systemd, for the how-tos of the manual: cluster `office`, site
 * `berlin`, nodes a1 and a2, a witness of its own on `witness`, and nginx as service `web` at 10.0.0.50.
 * Each nginx answers with the name of its machine.
 */
import { readFileSync } from "node:fs"
import { join } from "node:path"
import { agentPackage, witnessPackage } from "../../../node-agent/packaging/packages.ts"
import { Child } from "../cluster/child.ts"
import { now, waitFor } from "../cluster/waiting.ts"
import { createWorkplace, removeWorkplace, type Workplace } from "../cluster/workplace.ts"
import type { Container } from "../containers/container.ts"
import { Containers, type ContainersPlan, nginx } from "../containers/containers.ts"
import { type Block, blocksBelow, guideWith } from "../pages/pages.ts"
import { nameThePages, servedBy } from "../pages/readme-walk.ts"

export interface SystemdClusterPlan extends Omit<ContainersPlan, "names" | "packages"> {
  /** Further machines from 10.0.0.4 on, with the package and a disabled nginx. They are not nodes yet. */
  readonly spares?: readonly string[]
}

export interface RequestCount {
  readonly sent: number
  /** Not answered within 2 s, for whatever reason. */
  readonly failed: number
  /** Those of `failed` that reached a machine with the address but without a server. */
  readonly refused: number
}

export class SystemdCluster {
  readonly containers: Containers
  readonly #workplace: Workplace

  /** Follow it with `start`, and always with `end`. */
  static async create(name: string, plan: SystemdClusterPlan = {}): Promise<SystemdCluster> {
    return new SystemdCluster(await createWorkplace(name), plan)
  }

  private constructor(workplace: Workplace, plan: SystemdClusterPlan) {
    this.#workplace = workplace
    this.containers = new Containers(workplace, {
      ...plan,
      names: ["a1", "a2", "witness", ...(plan.spares ?? [])],
      packages: [agentPackage, witnessPackage],
      copied: ["openssl", ...(plan.copied ?? [])],
      configured: [...nginx, ...(plan.configured ?? [])],
    })
  }

  /** Resolves when the cluster is healthy and a1 serves `web`. */
  async start(): Promise<void> {
    await this.containers.start()
    nameThePages(this.containers.all)
    await Promise.all(
      this.containers.all.map((machine) => {
        const packages = machine.name === "witness" ? "./quorumbeat*.deb" : "./quorumbeat_*.deb"
        return machine.must(`systemctl disable --now nginx; apt-get install -y ${packages}`)
      }),
    )
    const invitation = /qbw1\S+/.exec(await this.of("witness").must("quorumbeat witness invite"))?.[0]
    await this.join("a2", "a1", `quorumbeat init ${invitation} --cluster office --site berlin --yes`)
    await this.healthy("a1", "a2")
    await this.of("a1").must(
      "quorumbeat service add web --ip 10.0.0.50/24 --unit nginx --shared-data no --yes",
    )
    await this.servedBy("a1")
    await this.healthy("a1", "a2")
  }

  of(name: string): Container {
    return this.containers.of(name)
  }

  /** Runs `invite` at a terminal of `inviter`, and `command` with the printed token at one of `name`. */
  async join(
    name: string,
    inviter: string,
    invite: string,
    command = "quorumbeat join TOKEN",
  ): Promise<void> {
    const inviting = this.of(inviter).atTerminal(invite)
    const token = await inviting.shows(/(?<=quorumbeat join )qb1\S+(?=\s)/)
    for (const terminal of [this.of(name).atTerminal(command.replace("TOKEN", token)), inviting]) {
      const { status, output } = await terminal.ended
      if (status !== 0) throw new Error(`${name} does not join: status ${status}\n${output}`)
    }
  }

  async healthy(...names: readonly string[]): Promise<void> {
    for (const name of names) await this.of(name).until("quorumbeat status")
  }

  servedBy(name: string): Promise<void> {
    return servedBy(this.containers, name)
  }

  /** Runs the shell blocks between a heading and the next one. Returns what they print. */
  async follow(heading: string): Promise<string> {
    const page = guideWith(heading)
    const blocks = blocksBelow(page, heading).filter(({ language }) => language === "sh")
    if (blocks.length === 0) throw new Error(`${page} has no commands below "${heading}"`)
    let printed = ""
    for (const block of blocks) printed += await this.run(block)
    return printed
  }

  /** Runs a block on each of its machines in turn. Its last line may be `reboot` or `poweroff`. */
  async run({ page, line, text, machines }: Block): Promise<string> {
    if (machines.length === 0) throw new Error(`${page}:${line} names no machine to run on`)
    const [, commands = text, last] = /^((?:.*\n)*)(reboot|poweroff)\n$/.exec(text) ?? []
    let printed = ""
    for (const machine of machines.map((name) => this.of(name))) {
      printed += await machine.must(commands)
      if (last !== undefined) await machine.shutDown(last)
      if (last === "reboot") await machine.turnOn()
    }
    return printed
  }

  /** Counts the requests of a client during `task`, and prints the count. `web` must run before and after. */
  async countRequests(title: string, task: () => Promise<unknown>): Promise<RequestCount> {
    const logFile = join(this.#workplace.directory, `client-${now()}.log`)
    const script = [process.execPath, join(import.meta.dirname, "client-process.ts"), "http://10.0.0.50"]
    const client = new Child({
      name: "the client",
      logFile,
      program: [...this.containers.outside, ...script],
    })
    const requests = () =>
      [...readFileSync(logFile, "utf8").matchAll(/^(\S+) (\w+)\n/gm)].map(([, start, outcome]) => ({
        start: Number(start),
        outcome,
      }))
    const answeredAfter = (time: number) =>
      waitFor({ what: "the client is answered", limit: 60_000, interval: 200 }, () =>
        requests().find(({ start, outcome }) => start > time && outcome === "answered"),
      )
    try {
      const first = await answeredAfter(0)
      await task()
      // By then, each request from the time of the task has been answered or has timed out.
      await answeredAfter(now() + 2_100)
      const sent = requests().filter(({ start }) => start >= first.start)
      const failed = sent.filter(({ outcome }) => outcome !== "answered")
      const refused = failed.filter(({ outcome }) => outcome === "refused").length
      process.stdout.write(
        `${title}: ${failed.length} of ${sent.length} requests failed, ${refused} refused\n`,
      )
      return { sent: sent.length, failed: failed.length, refused }
    } finally {
      await client.kill()
    }
  }

  async end(): Promise<void> {
    await this.containers.end()
    removeWorkplace(this.#workplace)
  }
}
