/** Finds a block in the output of `iptables-save`, which includes the rules of ufw. */
import {
  type Action,
  allOf,
  type Block,
  droppingChains,
  isDevice,
  isFrom,
  isInNetwork,
  type Match,
  not,
  type Packet,
  type Rule,
} from "./rules.ts"

/** The chains that can drop a packet for this machine, in the order in which it passes them. */
export const inboundChains = [
  { table: "raw", base: "PREROUTING" },
  { table: "mangle", base: "PREROUTING" },
  { table: "mangle", base: "INPUT" },
  { table: "filter", base: "INPUT" },
] as const

/** `program` is the variant of iptables whose rules `text` lists. */
export function iptablesBlocks(program: string, text: string, packet: Packet): readonly Block[] {
  return inboundChains.flatMap((chain) => blocksIn(chain, program, text, packet))
}

function blocksIn(
  { table, base }: (typeof inboundChains)[number],
  program: string,
  text: string,
  packet: Packet,
): readonly Block[] {
  const command = table === "filter" ? program : `${program} -t ${table}`
  const lines = (new RegExp(`^\\*${table}$(.*?)^COMMIT$`, "ms").exec(text)?.[1] ?? "").split("\n")
  const rulesOf = (chain: string): readonly Rule[] =>
    lines.filter((line) => line.startsWith(`-A ${chain} `)).map((line) => ruleIn(line, lines, packet))
  const policy = lines.some((line) => line.startsWith(`:${base} DROP`)) ? "drop" : "accept"
  const chains = droppingChains(rulesOf, base, policy)
  if (chains === undefined) return []
  const { port, protocol } = packet
  return chains.some((chain) => /^ufw6?-user-input$/.test(chain))
    ? [{ name: "ufw", command: `ufw prepend allow ${port}/${protocol}` }]
    : [
        {
          name: `chain ${base} of ${command}`,
          command: `${command} -I ${base} -p ${protocol} --dport ${port} -j ACCEPT`,
        },
      ]
}

function ruleIn(line: string, lines: readonly string[], packet: Packet): Rule {
  // Quoted text, such as a comment, may look like options.
  const words = line
    .replace(/"(?:\\.|[^"\\])*"/g, "text")
    .split(" ")
    .slice(2)
  const end = words.findIndex((word) => word === "-j" || word === "-g")
  if (end < 0) return { matches: true, action: { kind: "continue" } }
  const matches = words.slice(0, end).flatMap((word, index) => {
    if (!word.startsWith("-") || word === "-m" || word === "--comment") return []
    const match = matchOf(word, words[index + 1] ?? "", packet)
    return [words[index - 1] === "!" ? not(match) : match]
  })
  const target = words[end + 1] ?? ""
  const action: Action = lines.some((each) => each.startsWith(`:${target} `))
    ? { kind: words[end] === "-g" ? "goto" : "jump", chain: target }
    : // An unknown target, such as NFQUEUE, may accept.
      { kind: targets[target] ?? "accept" }
  return { matches: allOf(matches), action }
}

const targets: Readonly<Record<string, "drop" | "return" | "continue">> = {
  DROP: "drop",
  REJECT: "drop",
  RETURN: "return",
  LOG: "continue",
  NFLOG: "continue",
}

function matchOf(option: string, value: string, packet: Packet): Match {
  const { protocol, destination, port, device } = packet
  switch (option) {
    case "-p":
      return value === protocol || value === (protocol === "udp" ? "17" : "6")
    case "-s":
      return isFrom(packet, value)
    case "-d":
      return isInNetwork(destination, value)
    case "-i":
      return isDevice(device, value)
    case "--dport":
    case "--dports":
      return value.split(",").some((part) => {
        const [from = 0, to = from] = part.split(":").map(Number)
        return from <= port && port <= to
      })
    case "--state":
    case "--ctstate":
      return value.includes("NEW") || (value.includes("UNTRACKED") ? undefined : false)
    case "--dst-type":
      return value.includes("LOCAL")
    default:
      return undefined
  }
}
