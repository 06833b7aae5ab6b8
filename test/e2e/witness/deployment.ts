/** Gives each test an empty mock of Cloudflare and an operator's computer. */
import { createHash } from "node:crypto"
import { mkdtempSync, readFileSync } from "node:fs"
import { join } from "node:path"
import { afterAll, afterEach, beforeAll, beforeEach, expect } from "vitest"
import { type Invitation, parseInvitation } from "../../../node-agent/host/witness/invitation.ts"
import type { MockWorker } from "../../support/cloudflare/account.ts"
import { MockCloudflare } from "../../support/cloudflare/cloudflare.ts"
import { Operator } from "../../support/cloudflare/operator.ts"
import { createWorkplace, removeWorkplace, type Workplace } from "../../support/cluster/workplace.ts"
import { Authority } from "../../support/equipment/certificates.ts"

export class DeploymentLab {
  workplace!: Workplace
  cloudflare!: MockCloudflare
  own!: Operator
  #authority!: Authority

  constructor() {
    beforeAll(async () => {
      this.workplace = await createWorkplace("deploy")
      this.#authority = new Authority(this.workplace.directory)
    })
    beforeEach(async () => {
      const folder = mkdtempSync(join(this.workplace.directory, "cloudflare-"))
      this.cloudflare = new MockCloudflare(folder, (host) => this.#authority.issue(host))
      await this.cloudflare.start()
      this.own = this.computer()
    })
    afterEach(() => this.cloudflare.stop())
    afterAll(() => removeWorkplace(this.workplace))
  }

  computer(): Operator {
    return new Operator(this.workplace, this.cloudflare, this.#authority.file)
  }

  /** Expects success, and returns the output. */
  async deploy(options = "", computer = this.own): Promise<string> {
    const outcome = await computer.quorumbeat(`witness deploy --timeout 60 ${options}`.trim())
    expect(outcome).toEqual({ status: 0, output: outcome.output })
    return outcome.output
  }

  /** Expects a failure before any change of the account, and returns the output. */
  async refused(options = "", computer = this.own): Promise<string> {
    const from = this.cloudflare.calls.length
    const { status, output } = await computer.quorumbeat(`witness deploy ${options}`.trim())
    expect(status, output).not.toBe(0)
    expect(this.cloudflare.calls.slice(from).filter((call) => !call.startsWith("GET"))).toEqual([])
    return output
  }

  /** Expects that the account has exactly one. */
  get worker(): MockWorker & { readonly name: string } {
    const all = [...this.cloudflare.account.workers].map(([name, worker]) => Object.assign(worker, { name }))
    const [first] = all
    if (first === undefined || all.length > 1) throw new Error(`the account has ${all.length} Workers`)
    return first
  }

  /** The Worker's variables and secrets. */
  get values(): Readonly<Record<string, string | undefined>> {
    return Object.fromEntries(this.worker.bindings.map(({ name, text }) => [name, text]))
  }

  /** The SHA-256 of the credential that the computer has saved last. */
  savedDigest({ home }: Operator = this.own): string {
    const saved = JSON.parse(readFileSync(join(home, ".config/quorumbeat/witness-credentials.json"), "utf8"))
    return createHash("sha256").update(saved.witnesses[0].credential).digest("hex")
  }
}

export function invitationIn(output: string): Invitation {
  const invitation = parseInvitation(/quorumbeat init (\S+)/.exec(output)?.[1] ?? "")
  if (invitation.kind === "error") throw new Error(`${invitation.error}\n${output}`)
  return invitation.value
}
