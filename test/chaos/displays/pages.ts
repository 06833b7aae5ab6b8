/** The overview page of a node's dashboard and of the witness, as a browser without scripts shows it. */
import { readFileSync } from "node:fs"
import type { Agent } from "../../support/cluster/agent.ts"
import { type Child, run } from "../../support/cluster/child.ts"
import type { ClusterLayout } from "../../support/cluster/layout.ts"
import { waitFor } from "../../support/cluster/waiting.ts"
import { type Reading, Unreadable } from "./reading.ts"

/** In ms. A frozen agent keeps its pages waiting. */
const timeout = 3_000
/** Of curl: nothing listens, no answer in time, and three ways in which a connection ends early. */
const unreachable = [7, 28, 52, 55, 56]

/** The body of a page on the loopback interface of the agent's machine. Empty if nothing answers. */
export function fetchOn({ machine }: Agent, url: string, ...options: readonly string[]): Promise<string> {
  const curl = ["curl", "--silent", "--max-time", String(timeout / 1_000), ...options, url]
  return run([...machine.onNetwork, ...curl], [0, ...unreachable])
}

/** `quorumbeat dashboard` on one node. It is started when it is first read, and again after a power failure. */
export class NodeDashboard {
  readonly #agent: Agent
  readonly #program: string
  #server: { readonly child: Child; readonly signedIn: Promise<void> } | undefined
  #starts = 0

  constructor(agent: Agent, program: string) {
    this.#agent = agent
    this.#program = program
  }

  async read(): Promise<Reading | undefined> {
    if (this.#server?.child.isRunning !== true) this.#server = this.#start()
    await this.#server.signedIn
    const page = await fetchOn(this.#agent, "http://127.0.0.1:9406/", "--cookie", this.#cookies)
    if (page === "" || page.includes("The agent is unreachable")) return undefined
    return readOverview(`the dashboard of ${this.#agent.name}`, page)
  }

  get #cookies(): string {
    return this.#agent.machine.folder("cookies")
  }

  #start(): { readonly child: Child; readonly signedIn: Promise<void> } {
    const { machine, node } = this.#agent
    const program = [process.execPath, this.#program, "dashboard", "--runtime-dir", node.runtimeDirectory]
    const child = machine.start(`dashboard-${++this.#starts}`, program)
    return { child, signedIn: this.#signIn(child) }
  }

  /** A server that a fault catches before the sign-in is killed, so that the next reading starts another. */
  async #signIn(child: Child): Promise<void> {
    const link = await waitFor({ what: "the dashboard's link", limit: 3 * timeout }, () =>
      child.isRunning ? /^http:\S+$/m.exec(child.lastWords())?.[0] : "",
    ).catch(() => "")
    const page = link === "" ? "" : await fetchOn(this.#agent, link, "--cookie-jar", this.#cookies)
    if (!page.includes("Signed in")) await child.kill()
  }
}

/** `undefined` if the witness does not answer. */
export async function readWitness(layout: ClusterLayout): Promise<Reading | undefined> {
  const { witnessUrl: origin, name: cluster, credentialFile } = layout
  const signal = AbortSignal.timeout(timeout)
  const body = new URLSearchParams({
    name: "chaos",
    cluster,
    credential: readFileSync(credentialFile, "utf8").trim(),
  })
  const signIn = { method: "POST", body, headers: { origin }, redirect: "manual", signal } as const
  const page = await fetch(`${origin}/dashboard/sign-in`, signIn)
    .then(({ headers }) => headers.get("set-cookie")?.split(";")[0] ?? "")
    .then((cookie) => fetch(`${origin}/dashboard/${cluster}/`, { headers: { cookie }, signal }))
    .then((answer) => answer.text())
    .catch(() => undefined)
  return page === undefined ? undefined : readOverview("the witness's overview", page)
}

function readOverview(display: string, page: string): Reading {
  const box = /<section[^>]*aria-label="Verdict"[^>]*>(.*?)<\/section>/s.exec(page)?.[1]
  if (box === undefined) throw new Unreadable(display, page)
  const words = box
    .replace(/<[^>]*>/g, " ")
    .replace(/\s+/g, " ")
    .trim()
  return {
    display,
    words,
    isHealthy: /^\W*Healthy/.test(words),
    saysSurvived: page.includes('data-next-failure="survived"'),
  }
}
