/**
 * Chooses between the gate and the watchdog, with the question of `service add`. Importers give the watchdog
 * to each service with a program and no fence device. It stays unless the operator answers "no".
 */
import { hazardRefusals } from "../../../protocol/configuration/checks/hazards.ts"
import type { ClusterConfig, ServiceConfig } from "../../../protocol/configuration/cluster.ts"
import { profiles } from "../../../protocol/configuration/profiles.ts"
import { millis } from "../../../protocol/units.ts"
import { resetSurelyAfter } from "../../../protocol/watchdog.ts"
import { errorText, readConfigText, sha256Hex } from "../../host/files/toml-file.ts"
import { usageFailure } from "../../host/output.ts"
import { kindOf, kinds } from "../../resources/kinds.ts"
import { watchdogSeconds } from "../config/text/service-text.ts"
import { hasTerminal } from "../operator/action.ts"
import { askYesOrNo, sharedDataQuestion } from "../operator/watchdog-risk.ts"
import type { Draft } from "./draft.ts"
import { draftText } from "./draft-text.ts"

/** `config` is the parsed draft. `words` are the values of `--shared-data`. */
export async function withFencing(
  given: Draft,
  config: ClusterConfig,
  words: readonly string[],
): Promise<Draft> {
  const answers = answersIn(words, given)
  const questions = [...given.questions]
  let draft = given
  for (const service of config.services.filter(({ proof }) => proof.kind === "watchdog")) {
    const { name } = service
    const services = draft.services.map((each) =>
      each.name === name ? { ...each, keys: { ...each.keys, proof: "gate" } } : each,
    )
    const reset = `a watchdog resets a node that cannot stop ${name}`
    const reason = storageOf(service, config) ?? whyNoGate({ ...draft, services }, name)
    if (reason !== undefined) {
      questions.push(`${reset}, because ${reason}. Each of its nodes needs a watchdog or a fence device.`)
      continue
    }
    const question = sharedDataQuestion(`a program of ${name}`)
    const isShared =
      answers.get(name) ?? answers.get(undefined) ?? (hasTerminal() ? await askYesOrNo(question) : undefined)
    if (isShared === false) draft = { ...draft, services }
    else if (isShared) questions.push(`${reset}. Each of its nodes needs a watchdog or a fence device.`)
    else
      questions.push(
        `${reset}. ${question} If not, import again with --shared-data ${name}=no, which needs no watchdog and fails over faster.`,
      )
  }
  for (const { name, keys, resources } of draft.services)
    if (keys.proof !== "gate" && resources.some(({ notify }) => notify))
      questions.push(
        `the gate does not fence ${name}, so a master always calls its BACKUP script first, which must exit with 0. keepalived ignored the status, but now a failure resets the node.`,
      )
  return { ...draft, questions: [...questions, ...slowWatchdogs(draft, config)] }
}

/** A watchdog's timeout grows with the lease, and a failover waits for several timeouts (SPEC WD5). */
function slowWatchdogs({ services, timings }: Draft, config: ClusterConfig): readonly string[] {
  const names = services.filter(({ keys }) => keys.proof === "watchdog").map(({ name }) => name)
  if (timings === undefined || names.length === 0) return []
  const waitWith = (timeout: number): number =>
    Math.ceil(resetSurelyAfter(millis(timeout), config.timings.rho) / 1_000)
  const longest = Math.max(...config.nodes.map(({ watchdog }) => watchdog?.timeout ?? 0))
  const usual = watchdogSeconds(profiles.industrial.lease)
  return [
    `with these timings, a failover of ${names.join(", ")} waits a further ${waitWith(longest)} s for the watchdog. ` +
      `A fence device avoids that wait. With the default profile and timeout_s = ${usual} for each watchdog, it is ${waitWith(usual * 1_000)} s.`,
  ]
}

/** By service. The answer without a name is for all other services. */
function answersIn(words: readonly string[], { services }: Draft): ReadonlyMap<string | undefined, boolean> {
  const names = services.map(({ name }) => name)
  const answers = new Map<string | undefined, boolean>()
  for (const word of words) {
    const [, name, answer] = /^(?:(.+)=)?(yes|no)$/.exec(word) ?? []
    if (answer === undefined)
      throw usageFailure(`--shared-data ${word}: expected yes, no, SERVICE=yes or SERVICE=no`)
    if (name !== undefined && !names.includes(name))
      throw usageFailure(`--shared-data ${word}: the services are ${names.join(", ") || "none"}`)
    if (answers.get(name) === (answer === "no"))
      throw usageFailure(`--shared-data ${word}: contradicts an earlier --shared-data`)
    answers.set(name, answer === "yes")
  }
  return answers
}

/** No answer overrides storage that the files show. Replicas have a copy each, so they share none. */
function storageOf(service: ServiceConfig, { services, clones = [] }: ClusterConfig): string | undefined {
  const companions = [...services, ...clones].filter(({ name }) => service.onlyWith?.includes(name))
  const storage = [service, ...companions]
    .flatMap((each) => each.resources.slice("replicas" in each && each.replicas ? 1 : 0))
    .find((resource) => kindOf(resource).storage(resource) !== "none")
  return storage && `${storage.name} is a disk or a database`
}

function whyNoGate(gated: Draft, name: string): string | undefined {
  const { resources = [] } = gated.services.find((each) => each.name === name) ?? {}
  if (!resources.some((each) => "address" in each || "addresses" in each))
    return "it has no virtual IP to block"
  const read = readConfigText(draftText(gated), sha256Hex)
  const [error] =
    read.kind === "ok" ? hazardRefusals(undefined, read.value, kinds) : read.error.map(errorText)
  return error && `the gate cannot fence it (${error})`
}
