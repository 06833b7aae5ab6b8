/**
 * Remembers the addresses of servers, so that a connection does not wait for a name server, which may have
 * failed together with a node. An address is only a hint: TLS and signatures decide whom it belongs to.
 *
 * `getaddrinfo` cannot be cancelled and occupies a thread, so each name has at most one lookup in progress.
 */
import { lookup as systemLookup } from "node:dns"
import { isIP, type LookupFunction } from "node:net"
import * as v from "valibot"
import { parseJsonAs } from "../../../protocol/json.ts"
import { replaceFile } from "../files/replace.ts"
import { readOptional } from "../kernel/optional-files.ts"

/** The file's name in a state directory. */
export const addressFileName = "witness-addresses.json"

/** Host names with their addresses. The first address is the one that was last reached. */
const fileSchema = v.record(v.string(), v.array(v.pipe(v.string(), v.ip())))
const addressesMax = 8
/** The witness and a proxy, and their predecessors. */
const storedNamesMax = 8

interface Entry {
  /** The result of the last successful lookup. */
  resolved: readonly string[]
  /** Kept even if a lookup no longer returns it, because a filtering name server may answer wrongly. */
  reached?: string | undefined
  lookup?: Promise<Error | undefined> | undefined
}

export class AddressBook {
  readonly #entries = new Map<string, Entry>()
  readonly #lookup: LookupFunction
  readonly #file: string | undefined
  #stored: Readonly<Record<string, readonly string[]>> = {}
  #writing: Promise<void> = Promise.resolve()

  constructor(lookup: LookupFunction = systemLookup, file?: string) {
    this.#lookup = lookup
    this.#file = file
    if (file !== undefined) this.#stored = readAddresses(file)
    for (const [host, resolved] of Object.entries(this.#stored))
      this.#entries.set(host, { resolved, reached: resolved[0] })
  }

  /** In the order in which to try them. Families alternate (RFC 8305), because one may be broken. */
  known(host: string): readonly string[] {
    if (isIP(host) !== 0) return [host]
    const { resolved, reached } = this.#entry(host)
    const first = reached !== undefined && resolved.includes(reached) ? reached : resolved[0]
    if (first === undefined) return []
    const others = resolved.filter((each) => each !== first)
    const same = others.filter((each) => isIP(each) === isIP(first))
    const different = others.filter((each) => isIP(each) !== isIP(first))
    const alternating = others.flatMap((_, index) => [different[index] ?? first, same[index] ?? first])
    return [...new Set([first, reached ?? first, ...alternating])].slice(0, addressesMax)
  }

  /** False if the name now resolves to other addresses. */
  isCurrent(host: string, address: string): boolean {
    return isIP(host) !== 0 || this.#entry(host).resolved.includes(address)
  }

  /** Resolves with the error if the lookup fails. The known addresses are then kept. */
  refresh(host: string): Promise<Error | undefined> {
    if (isIP(host) !== 0) return Promise.resolve(undefined)
    const entry = this.#entry(host)
    entry.lookup ??= new Promise<Error | undefined>((resolve) => {
      this.#lookup(host, { all: true }, (error, found) => {
        if (error === null && Array.isArray(found)) entry.resolved = found.map(({ address }) => address)
        resolve(error ?? undefined)
      })
    }).finally(() => {
      entry.lookup = undefined
    })
    return entry.lookup
  }

  noteReached(host: string, address: string): void {
    if (isIP(host) !== 0) return
    this.#entry(host).reached = address
    const others = this.known(host).filter((each) => each !== address)
    const addresses = [address, ...others.toSorted()]
    const file = this.#file
    if (file === undefined || String(addresses) === String(this.#stored[host])) return
    const rest = Object.entries(this.#stored).filter(([name]) => name !== host)
    this.#stored = Object.fromEntries([...rest.slice(1 - storedNamesMax), [host, addresses]])
    const text = `${JSON.stringify(this.#stored)}\n`
    this.#writing = this.#writing
      .then(() => replaceFile(file, text, { mode: 0o644, survives: "replacement" }))
      .catch(() => {
        // The disk may be full. The next connection tries again.
        this.#stored = { ...this.#stored, [host]: [] }
      })
  }

  #entry(host: string): Entry {
    const entry = this.#entries.get(host) ?? { resolved: [] }
    this.#entries.set(host, entry)
    return entry
  }
}

/** Answers from the files of other processes, without a name server. `undefined` if they are all empty. */
export function storedLookup(files: readonly string[]): LookupFunction | undefined {
  const stored = new Map(files.toReversed().flatMap((file) => Object.entries(readAddresses(file))))
  if (stored.size === 0) return undefined
  return (host, _options, callback) => {
    const found = (stored.get(host) ?? []).map((address) => ({ address, family: isIP(address) }))
    callback(found.length > 0 ? null : Object.assign(new Error(), { code: "ENOTFOUND" }), found)
  }
}

function readAddresses(file: string): Readonly<Record<string, readonly string[]>> {
  // The first connection replaces a missing or damaged file.
  return parseJsonAs(fileSchema, readOptional(file)) ?? {}
}
