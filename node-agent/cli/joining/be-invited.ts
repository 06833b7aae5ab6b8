/** `quorumbeat join` without a token: shows a code, and waits for the node on which the user enters it. */

import { setTimeout as sleep } from "node:timers/promises"
import { discoveryPort } from "../../../protocol/configuration/ports.ts"
import { Caller } from "../../host/joining/client.ts"
import { createCode, readCode } from "../../host/joining/code.ts"
import { isNeighbour } from "../../host/joining/discovery/networks.ts"
import { Responder } from "../../host/joining/discovery/responder.ts"
import { Search } from "../../host/joining/discovery/search.ts"
import { failure, print } from "../../host/output.ts"
import { inviteDefaults } from "./invite.ts"

/** In ms. */
const askEvery = 1_000
/** Limits open connections, because hosts that do not know the code can answer too. */
const askedAtOnceMax = 8

/** Returns a client for the inviting node. `name` is shown by `quorumbeat discover`. */
export async function beInvited(name: string | undefined): Promise<Caller> {
  const code = createCode()
  const keys = readCode(code)
  if (keys.kind === "error") throw new Error(keys.error)
  const { secret, search: identity } = keys.value
  const { minutes } = inviteDefaults
  print(`within ${minutes} minutes, run this on a node of the cluster, on the same network:

  quorumbeat invite ${code}

or enter the code into a waiting \`quorumbeat init\` or \`quorumbeat invite\``)
  const responder = new Responder({
    answer: (question) => (question.code === undefined ? { is: "joining", node: name } : undefined),
    unusable: (reason) =>
      print(`\`quorumbeat discover\` cannot find this machine: UDP ${discoveryPort}: ${reason}`),
  })
  const asked = new Set<string>()
  let inviting: Caller | undefined
  const search = new Search(identity, async ({ host, port }) => {
    if (host === undefined || port === undefined || !isNeighbour(host)) return
    const place = `${host} ${port}`
    if (asked.has(place) || asked.size >= askedAtOnceMax) return
    asked.add(place)
    const caller = new Caller({ host, port, secret }, identity)
    if ((await caller.welcome()).kind === "ok") inviting = caller
    asked.delete(place)
  })
  const deadline = performance.now() + minutes * 60_000
  try {
    while (inviting === undefined) {
      if (performance.now() > deadline)
        throw failure(`no node has invited this machine within ${minutes} minutes`)
      search.ask()
      await sleep(askEvery)
    }
    return inviting
  } finally {
    search.close()
    responder.close()
  }
}
