/** Finds a block in the output of `iptables-save`, which includes the rules of ufw. */
import {
  type Action,
  allOf,
  type Block,
  type Datagram,
  droppingChains,
  isDevice,
  isInNetwork,
  type Match,
  not,
  type Rule,
} from "./rules.ts"

/** `program` is the variant of iptables whose rules `text` lists. */
export function iptablesBlocks(program: string, text: string, datagram: Datagram): readonly Block[] {
  const lines = (/^\*filter$(.*?)^COMMIT$/ms.exec(text)?.[1] ?? "").split("\n")
  const rulesOf = (chain: string): readonly Rule[] =>
    lines.filter((line) => line.startsWith(`-A ${chain} `)).map((line) => ruleIn(line, lines, datagram))
  const policy = lines.some((line) => line.startsWith(":INPUT DROP")) ? "drop" : "accept"
  const chains = droppingChains(rulesOf, "INPUT", policy)
  if (chains === undefined) return []
  const { port } = datagram
  return chains.some((chain) => /^ufw6?-user-input$/.test(chain))
    ? [{ name: "ufw", command: `ufw prepend allow ${port}/udp` }]
    : [{ name: `chain INPUT of ${program}`, command: `${program} -I INPUT -p udp --dport ${port} -j ACCEPT` }]
}

function ruleIn(line: string, lines: readonly string[], datagram: Datagram): Rule {
  // Quoted text, such as a comment, may look like options.
  const words = line
    .replace(/"(?:\\.|[^"\\])*"/g, "text")
    .split(" ")
    .slice(2)
  const end = words.findIndex((word) => word === "-j" || word === "-g")
  if (end < 0) return { matches: true, action: { kind: "continue" } }
  const matches = words.slice(0, end).flatMap((word, index) => {
    if (!word.startsWith("-") || word === "-m" || word === "--comment") return []
    const match = matchOf(word, words[index + 1] ?? "", datagram)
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

function matchOf(option: string, value: string, { source, destination, port, device }: Datagram): Match {
  switch (option) {
    case "-p":
      return value === "udp" || value === "17"
    case "-s":
      return isInNetwork(source, value)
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
