/** The questions that `quorumbeat init` asks for the first node of a new cluster, and their answers. */
import { addressBytes, parseAddress } from "../../../protocol/configuration/address.ts"
import { useInNetwork } from "../../../protocol/configuration/checks/reserved-addresses.ts"
import { samePrefix } from "../../host/kernel/interface.ts"
import type { OwnAddress } from "../../host/kernel/machine-addresses.ts"
import { print, usageFailure } from "../../host/output.ts"
import type { WitnessAccess } from "../../host/witness/api.ts"
import { type Invitation, parseInvitation } from "../../host/witness/invitation.ts"

/** Asks one question and returns the trimmed answer. */
export type Ask = (question: string) => Promise<string>

export interface Answers {
  readonly cluster: string
  readonly site: string
  readonly link: string
  /** Virtual IP with its prefix length. */
  readonly address: string | undefined
  readonly witness: WitnessAnswers | undefined
}

export type WitnessAnswers = (
  | { readonly invitation: Invitation }
  | { readonly url: string; readonly credentialFile: string }
  /** Saved for this user, whose operator credential can issue the invitation. */
  | { readonly saved: WitnessAccess }
) & {
  /** Asked for only after the first attempt has failed. */
  readonly authorityFile?: string | undefined
}

/** Answers from options. A key that is present is not asked for, even if its value is `undefined`. */
export type Given = Partial<Answers>

export async function isNewCluster(ask: Ask): Promise<boolean> {
  return !/^n/i.test(await ask("Create a new cluster, with this machine as its first node? [Y/n] "))
}

/** Asks for what is not `given`. An empty answer keeps the one in `before`. */
export async function askFor(
  ask: Ask,
  own: readonly OwnAddress[],
  given: Given = {},
  before: Given = {},
): Promise<Answers> {
  const nameOf = (what: string, usual = defaultName): Promise<string> =>
    until(() => ask(`Name of ${what} [${usual}]: `).then((text) => text || usual), isName, advice.name)
  const cluster = given.cluster ?? (await nameOf("the cluster", before.cluster))
  const site = given.site ?? (await nameOf("this site", before.site))
  const link = given.link ?? (await askForLink(ask, own, before.link))
  const address = "address" in given ? given.address : await askForAddress(ask, own, link, before.address)
  const witness = "witness" in given ? given.witness : await askForWitness(ask)
  return { cluster, site, link, address, witness }
}

/** Throws a usage error for an answer that a question would not accept. */
export function checkGiven({ cluster, site, link, address }: Given, own: readonly OwnAddress[]): void {
  const check = (
    option: string,
    text: string | undefined,
    isRight: (text: string) => boolean,
    why: string,
  ) => {
    if (text !== undefined && !isRight(text)) throw usageFailure(`--${option} ${text}: ${why}`)
  }
  check("cluster", cluster, isName, advice.name)
  check("site", site, isName, advice.name)
  check("link", link, (text) => isOwn(text, own), advice.link)
  check("ip", address, (text) => isUnused(text, own), advice.address)
}

/** The answers without a terminal. The link is not guessed, because the ring would use the wrong network. */
export function withDefaults(given: Given, own: readonly OwnAddress[]): Answers {
  const link = given.link ?? (own.length === 1 ? own[0]?.address : undefined)
  if (link === undefined) {
    const addresses = own.map(({ address }) => address).join(", ") || "none"
    throw usageFailure(`name the address for the other nodes with --link; this machine has ${addresses}`)
  }
  return { cluster: defaultName, site: defaultName, address: undefined, witness: undefined, ...given, link }
}

/** After the witness could not be used. An empty answer keeps the previous one. */
export async function askAgain(ask: Ask, before: WitnessAnswers): Promise<WitnessAnswers | undefined> {
  const again = async (question: string, previous: string | undefined): Promise<string> =>
    (await ask(`${question} [${previous ?? "none"}]: `)) || (previous ?? "")
  const same = "url" in before ? before.url : "saved" in before ? "the same witness" : "the same invitation"
  const text = await untilWitness(() => again(witnessQuestion, same), same)
  if (text === "none") return undefined
  const file = await again("File with the certificate of its private CA", before.authorityFile)
  const authorityFile = ["", "none"].includes(file) ? undefined : file
  const invitation = parseInvitation(text)
  if (invitation.kind === "ok") return { invitation: invitation.value, authorityFile }
  if (text === same && !("url" in before)) return { ...before, authorityFile }
  const previous = "url" in before ? before.credentialFile : undefined
  return { url: text, credentialFile: await again(credentialQuestion, previous), authorityFile }
}

const defaultName = "main"
const witnessQuestion = "Invitation, or URL of the witness"
const credentialQuestion = "File with the operator credential for the witness"

const advice = {
  name: "a name consists of lower-case letters, digits and hyphens",
  link: "this machine does not have that address; give one of its own, without a port or prefix length",
  address: "expected an unused host address in a network of this machine, with its prefix length",
} as const

async function askForWitness(ask: Ask): Promise<WitnessAnswers | undefined> {
  print("\nTwo nodes need a witness, so that either of them can continue alone. Three nodes need none.")
  const text = await untilWitness(async () => (await ask(`${witnessQuestion} [none]: `)) || "none")
  if (text === "none") return undefined
  const invitation = parseInvitation(text)
  if (invitation.kind === "ok") return { invitation: invitation.value }
  return { url: text, credentialFile: await ask(`${credentialQuestion}: `) }
}

/** Returns an invitation, a URL, "none" or `same`. */
async function untilWitness(ask: () => Promise<string>, same?: string): Promise<string> {
  for (;;) {
    const text = await ask()
    const invitation = parseInvitation(text)
    if (invitation.kind === "ok" || URL.canParse(text) || text === "none" || text === same) return text
    print(
      text.includes("qbw") ? invitation.error : "an invitation begins with qbw1., and a URL with https://",
    )
  }
}

async function askForAddress(
  ask: Ask,
  own: readonly OwnAddress[],
  link: string,
  usual = "none",
): Promise<string | undefined> {
  print("\nA virtual IP is the address that clients use, whichever node is active.")
  const address = await until(
    async () => (await ask(`Virtual IP, for example ${exampleAddress(own, link)} [${usual}]: `)) || usual,
    (text) => text === "none" || isUnused(text, own),
    advice.address,
  )
  return address === "none" ? undefined : address
}

async function askForLink(
  ask: Ask,
  own: readonly OwnAddress[],
  usual = own[0]?.address ?? "",
): Promise<string> {
  if (own.length === 1) return usual
  for (const { device, address } of own) print(`  ${address}  ${device}`)
  return until(
    async () => (await ask(`Address for the other nodes [${usual}]: `)).replace(/^\[(.*)\]$/, "$1") || usual,
    (text) => isOwn(text, own),
    advice.link,
  )
}

function isName(text: string): boolean {
  return /^[a-z0-9](?:[a-z0-9-]{0,61}[a-z0-9])?$/.test(text)
}

function isOwn(text: string, own: readonly OwnAddress[]): boolean {
  return own.some(({ address }) => address === text)
}

/** Checked here as well as later, so that a typo does not cost all answers. */
function isUnused(text: string, own: readonly OwnAddress[]): boolean {
  const [, host = "", prefix] = /^(.+)\/(\d{1,3})$/.exec(text) ?? []
  const address = parseAddress(host)
  if (address === undefined || own.some((each) => each.address === address)) return false
  const bytes = addressBytes(address)
  const isLocal = own.some((each) => {
    const other = addressBytes(each.address)
    // As for the `ip` resource, an address without a network of its own belongs to that of the interface.
    const length = Number(prefix) === 8 * bytes.length ? each.prefix : Number(prefix)
    return other.length === bytes.length && samePrefix(other, bytes, length)
  })
  if (!isLocal) return false
  return [{ address, prefix: Number(prefix) }, ...own].every(
    (each) => useInNetwork(address, each) === undefined,
  )
}

/** Asks again until the answer is valid. */
async function until(
  ask: () => Promise<string>,
  isRight: (text: string) => boolean,
  advice: string,
): Promise<string> {
  for (;;) {
    const answer = await ask()
    if (isRight(answer)) return answer
    print(advice)
  }
}

function exampleAddress(own: readonly OwnAddress[], link: string): string {
  const of = own.find(({ address }) => address === link)
  const isIpv4 = /^(?:\d+\.){3}\d+$/.test(link)
  return isIpv4 && of !== undefined ? `${link.replace(/\d+$/, "50")}/${of.prefix}` : "10.0.0.50/24"
}
