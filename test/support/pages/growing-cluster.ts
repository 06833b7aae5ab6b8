/**
 * Machines at several sites that become a cluster with the commands that an operator types. Each site has a subnet of its
 * own. The operator's computer `own`, with the witness, is at a third location.
 */
import { afterAll, afterEach, beforeAll } from "vitest"
import type { StatusAnswer } from "../../../node-agent/status/report/answer.ts"
import { judge, reasonsOf } from "../../../node-agent/status/verdict/verdict.ts"
import type { SitePlan } from "../cluster/layout.ts"
import { waitFor } from "../cluster/waiting.ts"
import { createWorkplace, removeWorkplace, type Workplace } from "../cluster/workplace.ts"
import type { DiskPlan } from "../machines/disk.ts"
import { type MachineName, type Outcome, PageMachines } from "./machines.ts"

/** In ms, for a busy machine. */
export const limit = 90_000

export class GrowingCluster {
  readonly #names: readonly MachineName[]
  #workplace: Workplace | undefined
  #machines: PageMachines | undefined

  /** For the current test file. The machines have the package and nothing else. */
  constructor(
    name: string,
    sites: readonly (SitePlan & { readonly nodes: readonly MachineName[] })[],
    disks: Readonly<Record<string, DiskPlan>> = {},
  ) {
    this.#names = sites.flatMap(({ nodes }) => nodes)
    beforeAll(async () => {
      this.#workplace = await createWorkplace(name)
      const machines = new PageMachines(this.#workplace, [...this.#names, "own"], { sites, disks })
      this.#machines = machines
      await machines.start("witness.example")
      for (const each of [...this.#names, "own"] as const) await machines.must(each, "apt install quorumbeat")
      await machines.must("own", "quorumbeat keygen --witness ~/witness.key")
      await machines.must("own", "quorumbeat keygen --credential ~/operator.credential")
      const credential = await machines.must("own", "cat ~/operator.credential")
      await machines.must("a1", `umask 077; echo '${credential.trim()}' >~/operator.credential`)
      await machines.startWitness()
    })
    afterEach(async ({ task }) => {
      if (task.result?.state !== "fail") return
      for (const each of this.#names.filter((node) => this.machines.of(node).isOn)) {
        const log = "tail -n 60 /proc/$(cat agent.pid)/fd/1"
        const { output } = await this.machines.on(each, `set +e; cat invite.log; ${log}; quorumbeat status`)
        process.stderr.write(`${each}:\n${output}\n`)
      }
    })
    afterAll(async () => {
      await this.#machines?.end()
      if (this.#workplace !== undefined) removeWorkplace(this.#workplace)
    })
  }

  get machines(): PageMachines {
    if (this.#machines === undefined) throw new Error("the machines are not set up")
    return this.#machines
  }

  /** Runs `quorumbeat init` on a1, for the site `north`. Returns its token. */
  init(): Promise<string> {
    const answers = ["", "office", "north", "", "https://witness.example", "operator.credential"]
    return this.machines.tokenFrom("a1", "quorumbeat init", answers)
  }

  /** Runs the command in the background, and returns its token. It writes `invite.log` and `invite.pid`. */
  async invite(name: MachineName, command: string): Promise<string> {
    const bare = command.trim().replace(/ +#.*/, "")
    await this.machines.must(name, `: >invite.log; ${bare} >invite.log 2>&1 & echo $! >invite.pid`)
    const { output } = await this.until(name, "grep -E 'join qb1|^quorumbeat:' invite.log")
    const token = /qb1[\w-]+/.exec(output)?.[0]
    if (token === undefined) throw new Error(`${command} on ${name}: ${output}`)
    return token
  }

  /** Repeats the commands until they succeed. */
  until(name: MachineName, commands: string): Promise<Outcome> {
    let last = ""
    return waitFor(
      { what: `${commands} on ${name}`, limit, interval: 500, instead: () => last },
      async () => {
        const outcome = await this.machines.on(name, commands)
        last = outcome.output
        return outcome.status === 0 ? outcome : undefined
      },
    )
  }

  /**
   * Resolves when these nodes are healthy with the same configuration, and hear all others. Until a change reaches a site,
   * that site is healthy with the old version.
   */
  async healthy(...names: readonly MachineName[]): Promise<void> {
    let last = ""
    const what = `${names.join(", ")} are healthy with one configuration`
    await waitFor({ what, limit, interval: 300, instead: () => last }, async () => {
      const answers = await Promise.all(names.map((name) => this.machines.status(name)))
      const versions = answers.map((answer) => answer?.status.configuration.version)
      const problems = answers.map(problemsOf)
      last = names
        .map((name, at) => `${name} has version ${versions[at]}: ${problems[at]?.join("; ")}`)
        .join("\n")
      return (problems.flat().length === 0 && new Set(versions).size === 1) || undefined
    })
  }

  /** The owner and the epoch of a service, once it runs at the site of this node. A restart changes the epoch. */
  activation(name: MachineName, service: string): Promise<string> {
    return waitFor({ what: `${service} runs at the site of ${name}`, limit, interval: 300 }, async () => {
      const found = (await this.machines.status(name))?.status.services.find((each) => each.name === service)
      return found?.state === "running" ? `${found.owner} ${found.epoch}` : undefined
    })
  }

  /** Puts the machine behind a NAT with this address of its subnet. Its own kernel translates. */
  async translate(name: MachineName, outside: string): Promise<void> {
    await this.machines.must(
      name,
      `ip route add local ${outside} dev lo
      nft 'add table ip nat
        add chain ip nat in { type nat hook prerouting priority -100; }
        add rule ip nat in ip daddr ${outside} dnat to ${this.machines.of(name).address}
        add chain ip nat out { type nat hook postrouting priority 100; }
        add rule ip nat out udp dport 5407 snat to ${outside}'`,
    )
  }

  file(name: MachineName): Promise<string> {
    return this.machines.must(name, "cat /etc/quorumbeat/cluster.toml")
  }
}

function problemsOf(answer: StatusAnswer | undefined): readonly string[] {
  if (answer === undefined) return ["no answer"]
  const unheard = answer.status.peers.filter(({ state }) => state !== "alive")
  return [...reasonsOf(judge(answer)), ...unheard.map(({ name, state }) => `${name} is ${state}`)]
}
