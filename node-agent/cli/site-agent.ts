/**
 * Finds the agent at which a command with a preview, several steps or a wait does its work (SPEC O9.6).
 * `withAgent` then directs the command's requests there.
 */

import { inflateSync } from "node:zlib"
import { isUnknownQuestion } from "../../protocol/released-texts.ts"
import { pollUntil } from "../host/kernel/waiting/poll.ts"
import { ignoreFailure, succeeded, warn } from "../host/output.ts"
import type { StatusAnswer } from "../status/report/answer.ts"
import {
  holderFor,
  nodesToAsk,
  type Peer,
  type Unreached,
  unreachedText,
} from "../status/verdict/in-charge.ts"
import {
  fetchConfiguration,
  fetchFreshStatus,
  fetchStatus,
  type OtherAgent,
  Refusal,
  withAgent,
} from "./agent-client.ts"
import { askNode } from "./questions.ts"

/** In ms. A change of the configuration or a restart of the control process interrupts the answers. */
const silenceMax = 5_000

/**
 * An agent of the site, if possible one with quorum. Undefined, which stands for the local agent, if the site
 * is this one or undefined. Throws `Refusal` if none answers.
 */
export async function agentAt(
  runtimeDirectory: string,
  site: string | undefined,
  isEligible: (peer: Peer) => boolean = () => true,
): Promise<OtherAgent | undefined> {
  const { status } = await fetchStatus(runtimeDirectory)
  if (site === undefined || site === status.node.site) return undefined
  let found: OtherAgent | undefined
  let reason: Unreached = "not-heard"
  for (const peer of nodesToAsk(status, site).filter(isEligible)) {
    const ask = () =>
      withAgent(undefined, () => askNode<Packed>(runtimeDirectory, peer, { kind: "packed-status" }))
    const first = await ask()
    if (first.kind === "error") {
      if (isUnknownQuestion(first.error)) reason = "older-agent"
      continue
    }
    const next = () => pollUntil(ask, ({ kind }) => kind === "ok", silenceMax)
    found = { id: peer.id, status: async () => unpacked(succeeded(await next())) }
    if (unpacked(first.value).status.rights.voice.held) break
  }
  if (found !== undefined) return found
  throw new Refusal({ kind: "refused", reason, message: unreachedText(status, site, reason) })
}

/** `agentAt` the site that holds the service's ticket. */
export async function agentFor(runtimeDirectory: string, service: string): Promise<OtherAgent | undefined> {
  const { node, peers } = (await fetchStatus(runtimeDirectory)).status
  if (peers.every(({ site }) => site === node.site)) return undefined
  const { status } = await fetchFreshStatus(runtimeDirectory)
  return agentAt(runtimeDirectory, holderFor(status, await fetchConfiguration(runtimeDirectory), service))
}

/**
 * The agents that get a confirmation that the node is off: one of each site that waits for it, of this site,
 * and of the node's own if the node has left that ring.
 */
export async function agentsAwaiting(
  runtimeDirectory: string,
  nameOrId: string,
): Promise<readonly (OtherAgent | undefined)[]> {
  const own = await fetchStatus(runtimeDirectory)
  const peer = own.status.peers.find(({ id, name }) => name === nameOrId || String(id) === nameOrId)
  // The local ring refuses to fence a member (SPEC O3).
  if (peer === undefined || own.status.ring?.members.includes(peer.name)) return [undefined]
  const sites: (StatusAnswer & { readonly agent?: OtherAgent })[] = [own]
  for (const { name } of own.status.sites.filter(({ state }) => state === "alive")) {
    const agent = await agentAt(runtimeDirectory, name, ({ id }) => id !== peer.id).catch(ignoreFailure)
    if (agent === undefined)
      warn(`site ${name} cannot be asked; if it waits for ${peer.name}, confirm there too`)
    else sites.push({ ...(await agent.status()), agent })
  }
  if (sites.length === 1) return [undefined]
  const able = sites.filter(
    ({ status }) => status.rights.voice.held && !status.ring?.members.includes(peer.name),
  )
  const waiting = able.filter(
    ({ status, unproved_stops = [] }) =>
      status.services.some((each) => each.state === "blocked" && each.reason_nodes?.includes(peer.name)) ||
      unproved_stops.some(({ nodes }) => nodes.includes(peer.name)),
  )
  const concerned = able.filter((each) => each === own || each.status.node.site === peer.site)
  const chosen = [...new Set([...waiting, ...concerned])]
  return chosen.length === 0 ? [undefined] : chosen.map(({ agent }) => agent)
}

interface Packed {
  readonly deflated: string
}

function unpacked({ deflated }: Packed): StatusAnswer {
  return JSON.parse(inflateSync(Buffer.from(deflated, "base64")).toString())
}
