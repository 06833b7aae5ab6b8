/** Says in a sentence what an entry of the history means. */
import type { HistoryEntry } from "../../host/control/history/history.ts"
import type { Transition } from "../../host/control/transitions.ts"
import { catalogue } from "../../paging/kinds.ts"

/** Undefined for what another entry tells better, and for states as a starting agent finds them. */
export function sentenceOf(entry: HistoryEntry): string | undefined {
  if (entry.kind === "change") return changeSentence(entry.change)
  if (entry.kind === "command") {
    const { by, what, result } = entry.command
    return `${by === "" ? "somebody" : by} gave the command ${what} (${result})`
  }
  const { kind, subject, detail } = entry.event
  if (Object.hasOwn(phrases, kind)) return phrases[kind]?.(subject, detail)
  const known = Object.hasOwn(catalogue, kind) ? catalogue[kind] : undefined
  // The subject of a link says so itself: `a1-a2 link 1`.
  const noun = known?.noun === "link" ? "" : `${known?.noun} `
  const what = known === undefined ? `${kind} ${subject}` : `${noun}${subject} ${known.predicate}`
  return `${what}${detail === "" ? "" : ` (${detail})`}`
}

/** For events whose title as an incident says too little, or nothing new, among others. */
const phrases: Readonly<Record<string, (subject: string, detail: string) => string | undefined>> = {
  "node-up": (node, how) => `node ${node} is up (${how})`,
  "service-assigned": (service, node) => `service ${service} was assigned to ${node}`,
  "service-able": (service, where) => `service ${service} can run ${where}`,
  "service-unable": (service, where) => `service ${service} cannot run ${where}`,
  "configuration-active": (version, checksum) => `configuration ${version} is active (${checksum})`,
  "configuration-proposed": () => undefined,
  "configuration-abandoned": (version, reason) =>
    `the change to configuration ${version} was given up: ${reason}`,
  // The entry of the command itself says who gave it.
  "operator-command": () => undefined,
}

function changeSentence({ what, subject, from, to, more }: Transition): string | undefined {
  switch (what) {
    case "view":
      if (to === "none") return from === "" ? undefined : `a node of site ${subject} left its membership`
      return `the members of site ${subject} are ${more.MEMBERS} (ring ${to})`
    case "service":
      return serviceSentence(subject, from, to, more.OWNER ?? "", more.EPOCH ?? "")
    case "voice":
    case "mandate":
    case "peer":
    case "link":
      return undefined
  }
}

function serviceSentence(
  service: string,
  from: string,
  to: string,
  owner: string,
  epoch: string,
): string | undefined {
  if (to === "running") return `service ${service} runs on ${owner} (epoch ${epoch})`
  if (from === "" || to === from) return undefined
  return `service ${service} is ${to}${owner === "" ? "" : ` on ${owner}`}`
}
