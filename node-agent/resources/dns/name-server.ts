/**
 * A zone at a primary name server: dynamic updates (RFC 2136) signed with TSIG (RFC 8945), through BIND's
 * `dig` and `nsupdate`. The programs read the key from its file. Their input consists only of validated
 * names, addresses and markers.
 */
import { formatUdpAddress } from "../../../protocol/configuration/address.ts"
import type { UdpAddress } from "../../../protocol/configuration/cluster.ts"
import { err, ok, type Result } from "../../../protocol/result.ts"
import { readSecret } from "../../host/files/key.ts"
import type { DriverContext } from "../context.ts"
import { missingProgram } from "../program.ts"
import { failedIn } from "../resource.ts"
import { type DnsResource, markerName } from "./description.ts"
import {
  addressesIn,
  addressLookups,
  answerSeconds,
  dig,
  digLine,
  type Lookup,
  parseResponses,
  type Response,
  recordsOf,
} from "./dig.ts"
import { markerText, parseMarker, strayProblem } from "./marker.ts"
import { addressTypes, aliasProblem, quoted, type Reading, typeOf, type Wanted, type Zone } from "./zone.ts"

const nsupdate = "/usr/bin/nsupdate"

export type NameServerResource = DnsResource & { readonly server: UdpAddress; readonly zone: string }

export class NameServer implements Zone {
  readonly config: NameServerResource
  readonly #context: Pick<DriverContext, "ask" | "run">
  readonly #marker: string
  /** The server in messages. */
  readonly #title: string

  constructor(config: NameServerResource, context: Pick<DriverContext, "ask" | "run">) {
    this.config = config
    this.#context = context
    this.#marker = markerName(config.record)
    this.#title = `name server ${config.server.port === 53 ? config.server.host : formatUdpAddress(config.server)}`
  }

  /** Other texts at the marker's name are ignored, because they may come from a wildcard. */
  async read(signal?: AbortSignal): Promise<Reading> {
    const { record } = this.config
    const responses = await this.lookUp([[this.#marker, "TXT"], ...addressLookups(record)], signal)
    const texts = recordsOf(responses, [this.#marker, "TXT"]).map(({ data }) => data)
    const markers = texts.flatMap((text) => parseMarker(text) ?? [])
    const unchanged =
      markers.length === 0
        ? [`prereq nxrrset ${this.#marker}. TXT`]
        : markers.map((marker) => `prereq yxrrset ${this.#marker}. TXT ${markerText(marker)}`)
    const probe = (signal?: AbortSignal) =>
      this.#probe(texts.length > markers.length ? unchanged : [], signal)
    return {
      markers,
      addresses: addressesIn(responses, record),
      replace: async (wanted, { right, signal, requireLease }) => {
        const secret = this.#secret()
        const printed: string[] = []
        requireLease()
        const status = await this.#context
          .run({
            ...this.#update([...unchanged, ...this.#changes(wanted)]),
            verb: "start",
            action: "point",
            right,
            signal,
            timeLimit: this.config.startTimeout,
            onLine: (line) => printed.push(line),
          })
          .catch(failedIn(`update at ${this.#title}`))
        if (status === 0) return "replaced"
        const output = printed.join("\n")
        if (!unmetPrerequisite.test(output)) throw this.#updateFailure(output, secret)
        await probe(signal)
        return "outdated"
      },
      probe,
    }
  }

  /**
   * Deletes values that do not exist. BIND grants permissions by type, so each type is tried. The
   * prerequisites tell a real record from a wildcard's, which a query cannot.
   */
  async #probe(prerequisites: readonly string[], signal?: AbortSignal): Promise<void> {
    const { record, startTimeout: timeLimit } = this.config
    const secret = this.#secret()
    const update = this.#update([
      ...prerequisites,
      `update delete ${this.#marker}. TXT "probe"`,
      `update delete ${record}. A 255.255.255.255`,
      `update delete ${record}. AAAA ff00::`,
    ])
    const { status, stdout, stderr } = await this.#context
      .ask({ ...update, verb: "probe", timeLimit, signal })
      .catch(failedIn(`update at ${this.#title}`))
    if (status === 0) return
    if (!unmetPrerequisite.test(stderr + stdout)) throw this.#updateFailure(stderr + stdout, secret)
    const isAlias = recordsOf(await this.lookUp([[record, "CNAME"]], signal), [record, "CNAME"]).length > 0
    throw new Error(isAlias ? aliasProblem(record) : strayProblem(record))
  }

  /** Signed, because a server may choose its view by the key. Rejects unless all answers can be trusted. */
  async lookUp(lookups: readonly Lookup[], signal?: AbortSignal): Promise<readonly Response[]> {
    const { server, secretsFile, zone, monitorTimeout: timeLimit } = this.config
    const secret = this.#secret()
    const program = digLine(server, lookups, timeLimit, secretsFile)
    const { stdout, stderr } = await this.#context
      .ask({ verb: "monitor", program, environment: { IDN_DISABLE: "1" }, timeLimit, signal })
      .catch(failedIn(`query to ${this.#title}`))
    const output = `${stderr}\n${stdout}`
    if (/^;; (Got bad packet|Warning: .*malformed|ERROR: (ID mismatch|short))/m.test(output))
      throw new Error(`${this.#title} sent a malformed answer`)
    const responses = parseResponses(stdout)
    if (responses.length !== lookups.length) throw this.#noAnswer(output, secret)
    for (const { status, isAuthoritative, signature } of responses) {
      const keyError = this.#keyError(signature?.error ?? "")
      if (keyError !== undefined) throw keyError
      if (status !== "NOERROR" && status !== "NXDOMAIN")
        throw new Error(`${this.#title} answers ${status} to a query in the zone ${zone}`)
      if (!isAuthoritative) throw new Error(`${this.#title} is not authoritative for ${lookups[0]?.[0]}`)
    }
    if (responses.some(({ signature }) => signature === undefined) || unverified.test(output))
      throw new Error(`the answer of ${this.#title} has no valid signature`)
    return responses
  }

  localProblem(): string | undefined {
    const missing = missingProgram(dig) ?? missingProgram(nsupdate)
    if (missing !== undefined) return `${missing.detail}; install bind9-dnsutils`
    const secret = readTsigSecret(this.config.secretsFile)
    return secret.kind === "error" ? secret.error : undefined
  }

  /** Both types are replaced, or an address of the previous site could remain. */
  #changes({ marker, addresses, ttl }: Wanted): readonly string[] {
    const { record } = this.config
    return [
      `update delete ${this.#marker}. TXT`,
      `update add ${this.#marker}. ${ttl} TXT ${markerText(marker)}`,
      ...addressTypes.map((type) => `update delete ${record}. ${type}`),
      ...addresses.map((address) => `update add ${record}. ${ttl} ${typeOf(address)} ${address}`),
    ]
  }

  /** A server silently ignores a record that is added to a CNAME, so each update rules one out. */
  #update(lines: readonly string[]): { readonly program: readonly string[]; readonly input: string } {
    const { server, zone, record, secretsFile, startTimeout } = this.config
    const input = [
      `server ${server.host} ${server.port}`,
      `zone ${zone}.`,
      "check-names off",
      ...[record, this.#marker].map((name) => `prereq nxrrset ${name}. CNAME`),
      ...lines,
      "send",
      "",
    ].join("\n")
    return { program: [nsupdate, "-v", "-t", String(answerSeconds(startTimeout)), "-k", secretsFile], input }
  }

  #secret(): string {
    const secret = readTsigSecret(this.config.secretsFile)
    if (secret.kind === "error") throw new Error(secret.error)
    return secret.value
  }

  #updateFailure(output: string, secret: string): Error {
    const { zone, record } = this.config
    const [, code, keyCode = ""] = /^update failed: (\w+)(?:\((\w+)\))?/m.exec(output) ?? []
    const keyError = this.#keyError(/clocks are unsynchronized/.test(output) ? "BADTIME" : keyCode)
    if (keyError !== undefined) return keyError
    if (code === undefined) return this.#noAnswer(output, secret)
    const advice: Readonly<Record<string, string>> = {
      REFUSED: `; allow the key to change A and AAAA of ${record} and TXT of ${this.#marker}`,
      NOTAUTH: `; check that it is the primary server of the zone ${zone}`,
    }
    return new Error(`${this.#title} answers ${code} to the update${advice[code] ?? ""}`)
  }

  #keyError(code: string): Error | undefined {
    if (!code.startsWith("BAD")) return undefined
    const causes: Readonly<Record<string, string>> = {
      BADKEY: "it knows no key with this name and algorithm",
      BADSIG: "it has a different secret",
      BADTIME: "the clocks differ by more than 5 minutes",
    }
    const cause = causes[code] ?? "see its log"
    return new Error(`${this.#title} rejects the key in ${this.config.secretsFile} (${code}): ${cause}`)
  }

  #noAnswer(output: string, secret: string): Error {
    const known = /timed out|connection refused|(host|network) unreachable|connection reset|end of file/i
    const reason = known.exec(output)?.[0] ?? quoted(output.trim().split("\n")[0] ?? "", secret)
    return new Error(`no valid answer from ${this.#title}${reason === "" ? "" : `: ${reason}`}`)
  }
}

const unmetPrerequisite = /^update failed: [NY]XRRSET/m
const unverified = /^;; (Couldn't verify signature|WARNING -- Some TSIG could not be validated)/m

/**
 * Checks the file before `dig` and `nsupdate` see it. Their syntax errors quote the file, and after some of
 * them they continue without a key.
 */
function readTsigSecret(path: string): Result<string, string> {
  const text = readSecret(path)
  if (text.kind === "error") return text
  const statement = text.value.replace(/^\s*(#|\/\/).*$/gm, "")
  const [, algorithm, secret] = keyStatement.exec(statement) ?? []
  if (algorithm !== undefined && secret !== undefined && secret.length % 4 === 0) return ok(secret)
  return err(`${path}: expected one TSIG key, as \`tsig-keygen NAME\` prints it`)
}

const keyStatement =
  /^\s*key\s+(?:"[\w.-]+"|[\w.-]+)\s*\{\s*algorithm\s+"?(hmac-(?:md5|sha(?:1|224|256|384|512)))"?\s*;\s*secret\s+"([A-Za-z0-9+/]+={0,2})"\s*;\s*\}\s*;\s*$/i
