/**
 * An operator who follows README.md word for word, at terminals of containers with systemd and nginx. The
 * block after a command has its questions with their answers, and lines that it must print.
 */
import { expect } from "vitest"
import { apiToken } from "../cloudflare/account.ts"
import { waitFor } from "../cluster/waiting.ts"
import type { Container } from "../containers/container.ts"
import type { Containers } from "../containers/containers.ts"
import type { Terminal } from "../containers/terminal.ts"
import { blocksBelow, readPage } from "./pages.ts"

export interface Step {
  readonly machine: string
  readonly command: string
  readonly dialogue: readonly string[]
}

/** The commands below a heading, one for each machine that runs it. */
export function stepsOf(heading: string, page = "README.md"): readonly Step[] {
  const blocks = blocksBelow(page, heading)
  return blocks.flatMap(({ language, text, machines, line }, index) => {
    if (language !== "sh") return []
    if (machines.length === 0) throw new Error(`${page}:${line} names no machine to run on`)
    const next = blocks[index + 1]
    const dialogue = next?.language === "text" ? next.text.trimEnd().split("\n") : []
    const commands = text.trimEnd().split("\n")
    return machines.flatMap((machine) => commands.map((command) => ({ machine, command, dialogue })))
  })
}

export interface OpenPort {
  readonly port: string
  readonly direction: string
}

/** The README's table, in the syntax of nftables. */
export function namedPorts(): readonly OpenPort[] {
  return [...readPage("README.md").matchAll(/^\| (UDP|TCP) (\d+) \| ([^|]+) \|/gm)].map(
    ([, protocol = "", port, direction = ""]) => ({
      port: `${protocol.toLowerCase()} dport ${port}`,
      direction,
    }),
  )
}

/** Drops all other packets in both directions, also after a reboot. */
export async function closeFirewall(node: Container, ports: readonly OpenPort[]): Promise<void> {
  const chain = (hook: string, device: string, peer: string, direction: string): string => {
    const opened = ports.flatMap((each) => {
      if (each.direction === "between the nodes") return `ip ${peer} { 10.0.0.1, 10.0.0.2 } ${each.port}`
      return each.direction === direction ? each.port : []
    })
    const rules = [`${device} lo`, "ct state established", ...opened].map((match) => `${match} accept`)
    return `chain ${hook} {\ntype filter hook ${hook} priority 0; policy drop\n${rules.join("\n")}\n}`
  }
  const chains = [chain("input", "iif", "saddr", "incoming"), chain("output", "oif", "daddr", "outgoing")]
  node.write("/etc/nftables.conf", `flush ruleset\ntable inet filter {\n${chains.join("\n")}\n}\n`)
  await node.must("systemctl enable nftables; systemctl restart nftables")
}

/** What the operator copies from a terminal, by its placeholder. */
const printedValues = { TOKEN: /(?<=quorumbeat join )qb1\S+(?=\n)/, INVITATION: /qbw1\S+(?=\n)/ }

export class ReadmeWalk {
  /** Placeholders for which a value was pasted. */
  readonly pasted: string[] = []
  readonly #containers: Containers
  readonly #own: Readonly<Record<string, string>>
  #previous: Terminal | undefined

  /** `own` has the operator's values for further placeholders. */
  constructor(containers: Containers, own: Readonly<Record<string, string>> = {}) {
    this.#own = own
    this.#containers = containers
  }

  async follow(steps: readonly Step[]): Promise<void> {
    const open: Promise<void>[] = []
    for (const { machine, command, dialogue } of steps) {
      // No editor, redirection or second command.
      expect(command).toMatch(/^(apt install|quorumbeat) [\w ./-]+$/)
      const container = this.#containers.of(machine)
      // No operator types as fast as this one. The status is up to a second old, and just after a join the
      // forecast still allows for the witness's vote for the earlier membership.
      if (command === "quorumbeat status")
        await container.until(`${command} | grep 'next failure  *survived.* within [0-9]\\.[0-9] s'`)
      const terminal = container.atTerminal(await this.#filled(command))
      this.#previous = terminal
      open.push(this.#attend(terminal, dialogue))
      // `init` and `invite` wait for the next step.
      if (!/^quorumbeat (init|invite)/.test(command) || command.includes("--alone")) await Promise.all(open)
    }
  }

  async #attend(terminal: Terminal, dialogue: readonly string[]): Promise<void> {
    const shown: string[] = []
    for (const line of dialogue) {
      const [, question, answer = ""] = /^(.*(?:\]|\):) )(\S+)$/.exec(line) ?? []
      if (question === undefined) shown.push(line)
      else await terminal.answer(question, await this.#filled(answer))
    }
    const { status, output } = await terminal.ended
    expect(status, output).toBe(0)
    expect(output).toContain(shown.join("\n"))
    expect(output).not.toMatch(/(?<!severity )warning/i)
  }

  async #filled(text: string): Promise<string> {
    const [placeholder] = /\b[A-Z][A-Z-]+\b/.exec(text) ?? []
    if (placeholder === undefined) return text
    this.pasted.push(placeholder)
    if (placeholder === "API-TOKEN") return apiToken
    const pattern = printedValues[placeholder as keyof typeof printedValues]
    return text.replace(placeholder, this.#own[placeholder] ?? (await this.#previous?.shows(pattern)) ?? "")
  }
}

/** Makes each node's nginx answer with the node's name. */
export function nameThePages(nodes: readonly Container[]): void {
  for (const node of nodes) node.write("/var/www/html/index.html", node.name)
}

export async function servedBy(containers: Containers, name: string): Promise<void> {
  await waitFor(
    { what: `nginx on ${name} answers at the virtual IP`, limit: 60_000, interval: 100 },
    async () => (await containers.fetch("http://10.0.0.50")) === name || undefined,
  )
}
