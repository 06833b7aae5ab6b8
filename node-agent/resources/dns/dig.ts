/** Builds the command line of `dig` and reads its output. */
import { parseAddress } from "../../../protocol/configuration/address.ts"
import type { UdpAddress } from "../../../protocol/configuration/cluster.ts"
import type { Millis } from "../../../protocol/units.ts"
import { type AddressRecord, addressTypes } from "./zone.ts"

export const dig = "/usr/bin/dig"

/** Seconds that a server has for an answer. The program gives up just before its time limit, and says why. */
export function answerSeconds(timeLimit: Millis): number {
  return Math.max(2, Math.ceil(timeLimit / 1_000) - 1)
}

export type Lookup = readonly [name: string, type: string]

export const addressLookups = (name: string): readonly Lookup[] => addressTypes.map((type) => [name, type])

export interface Response {
  /** For example `NOERROR`. */
  readonly status: string
  readonly isAuthoritative: boolean
  /** Names are in lower case, without the final dot. */
  readonly records: readonly { name: string; ttl: number; type: string; data: string }[]
  /** `time` is the server's, in seconds since 1970. `error` is `NOERROR` or, for example, `BADSIG`. */
  readonly signature: { readonly time: number; readonly error: string } | undefined
}

/** `-r` ignores ~/.digrc, which could change the output. */
export function digLine(
  server: UdpAddress,
  lookups: readonly Lookup[],
  timeLimit: Millis,
  keyFile?: string,
): readonly string[] {
  return [
    dig,
    "-r",
    ...(keyFile === undefined ? [] : ["-k", keyFile]),
    ...["-p", String(server.port)],
    `@${server.host}`,
    "+tcp",
    "+norecurse",
    `+time=${answerSeconds(timeLimit)}`,
    "+tries=1",
    "+nocmd",
    "+noquestion",
    "+noauthority",
    "+nostats",
    ...lookups.flatMap(([name, type]) => [`${name}.`, type]),
  ]
}

export function parseResponses(output: string): readonly Response[] {
  const [, ...parts] = output.split(/^;; ->>HEADER<<- /m)
  return parts.map((part) => {
    const [, time, rest = ""] = /^\S+\s+0\s+ANY\s+TSIG\s+\S+ (\d+) (.*)$/m.exec(part) ?? []
    const answers = /^;; ANSWER SECTION:\n((?:.+\n)*)/m.exec(part)?.[1] ?? ""
    return {
      status: /^opcode: QUERY, status: (\w+)/.exec(part)?.[1] ?? "an unknown status",
      isAuthoritative: /^;; flags:[a-z ]* aa\b/m.test(part),
      records: [...answers.matchAll(/^(\S+)\.\s+(\d+)\s+IN\s+(\w+)\s+(.*)$/gm)].map(
        ([, name = "", ttl, type = "", data = ""]) => ({
          name: name.toLowerCase(),
          ttl: Number(ttl),
          type,
          data,
        }),
      ),
      signature:
        time === undefined
          ? undefined
          : { time: Number(time), error: / \d+ (BAD[A-Z]+) \d+/.exec(rest)?.[1] ?? "NOERROR" },
    }
  })
}

export function recordsOf(responses: readonly Response[], [name, type]: Lookup): Response["records"] {
  return responses
    .flatMap(({ records }) => records)
    .filter((each) => each.name === name && each.type === type)
}

export function addressesIn(responses: readonly Response[], name: string): readonly AddressRecord[] {
  const records = addressLookups(name).flatMap((lookup) => recordsOf(responses, lookup))
  return records.map(({ data, ttl }) => ({ address: parseAddress(data) ?? data, ttl }))
}
