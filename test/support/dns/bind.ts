/**
 * Debian's BIND as the primary server of the zone `lab`, with dynamic updates.
 *
 *     const bind = await new Bind({ folder, address: guest.address, prefix: guest.onNetwork }).start()
 *     const resource = { ...bind.resource("web.lab"), ttl_s: 2 }
 */
import { execFileSync } from "node:child_process"
import { randomBytes } from "node:crypto"
import { mkdirSync, readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { Child } from "../cluster/child.ts"
import { waitFor } from "../cluster/waiting.ts"

export const zone = "lab"

/** Where a server runs. */
export interface Place {
  /** For its files and its log. */
  readonly folder: string
  readonly address: string
  /** Runs a program in its network, for example `Machine.onNetwork`. */
  readonly prefix?: readonly string[]
}

export interface BindPlan extends Place {
  /** More lines of the zone file. */
  readonly records?: readonly string[]
  /** The address of a server that is notified of each change, and may transfer the zone. */
  readonly secondary?: string
}

/** Writes a key in the format of `tsig-keygen`, and returns its secret. */
export function writeKey(file: string, name = "lab-key"): string {
  const secret = randomBytes(32).toString("base64")
  writeFileSync(file, `key "${name}" {\n\talgorithm hmac-sha256;\n\tsecret "${secret}";\n};\n`, {
    mode: 0o600,
  })
  return secret
}

/** Runs the `named.conf` in the folder. */
export function startNamed({ folder, prefix = [] }: Place): { server: Child; ready: Promise<unknown> } {
  const logFile = join(folder, "named.log")
  writeFileSync(logFile, "")
  const program = [...prefix, "named", "-g", "-n", "1", "-c", join(folder, "named.conf")]
  const server = new Child({ name: "named", program, logFile })
  const ready = waitFor({ what: "BIND runs", limit: 30_000, instead: () => server.lastWords() }, () => {
    return / running$/m.test(readFileSync(logFile, "utf8")) || undefined
  })
  return { server, ready }
}

export class Bind {
  readonly address: string
  /** This key may change the whole zone. */
  readonly keyFile: string
  readonly secret: string
  /** This key may change only `narrow.lab`, with the grants of docs/how-to/set-up/clients.md, and the marker of `fault.lab`. */
  readonly weakKeyFile: string
  readonly #plan: BindPlan
  #server: Child | undefined

  constructor(plan: BindPlan) {
    const { folder, address, records = [], secondary } = plan
    const transfers =
      secondary &&
      `notify explicit; notify-delay 0; notify-source ${address}; also-notify { ${secondary}; }; allow-transfer { any; };`
    this.#plan = plan
    this.address = address
    mkdirSync(folder, { recursive: true })
    this.keyFile = join(folder, "lab.key")
    this.weakKeyFile = join(folder, "weak.key")
    this.secret = writeKey(this.keyFile)
    writeKey(this.weakKeyFile, "weak-key")
    const lines = ["$TTL 3600", "@ SOA ns admin 1 3600 600 86400 1", "@ NS ns", `ns A ${address}`, ...records]
    writeFileSync(join(folder, "lab.zone"), `${lines.join("\n")}\n`)
    writeFileSync(
      join(folder, "named.conf"),
      `include "${this.keyFile}"; include "${this.weakKeyFile}"; controls {};
options {
  directory "${folder}"; pid-file none; session-keyfile none;
  listen-on { ${address}; }; listen-on-v6 { none; };
  recursion no; notify no; dnssec-validation no;
};
zone "${zone}" {
  type primary; file "lab.zone"; ${transfers ?? ""}
  update-policy {
    grant lab-key zonesub ANY;
    grant weak-key name narrow.lab. A AAAA;
    grant weak-key name _quorumbeat.narrow.lab. TXT;
    grant weak-key name _quorumbeat.fault.lab. TXT;
  };
};`,
    )
  }

  /** The keys of a resource in `cluster.toml`. */
  resource(record: string) {
    return { kind: "dns", name: "name", record, zone, server: this.address, secrets_file: this.keyFile }
  }

  /** Resolves when it answers. Does nothing if it is running. */
  async start(): Promise<this> {
    if (this.#server?.isRunning === true) return this
    const { server, ready } = startNamed(this.#plan)
    this.#server = server
    await ready
    return this
  }

  /** The zone keeps its updates. */
  async stop(): Promise<void> {
    await this.#server?.kill()
  }

  /** The values of a record, sorted. */
  values(name: string, type: string): readonly string[] {
    const printed = this.#run(["dig", "-r", "+short", "+norecurse", `@${this.address}`, `${name}.`, type])
    return printed.split("\n").filter(Boolean).sort()
  }

  /** As an operator would: each change is a line for `nsupdate`, for example `delete web.lab A`. */
  update(...changes: readonly string[]): void {
    const input = [`server ${this.address}`, `zone ${zone}`, ...changes, "send", ""].join("\n")
    this.#run(["nsupdate", "-v", "-k", this.keyFile], input)
  }

  #run(program: readonly string[], input = ""): string {
    const [name = "", ...parameters] = [...(this.#plan.prefix ?? []), ...program]
    return execFileSync(name, parameters, { encoding: "utf8", input, timeout: 30_000 })
  }
}
