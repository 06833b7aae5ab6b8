/**
 * `quorumbeat witness deploy`: creates or upgrades the witness on Cloudflare. Each run reads the Worker's
 * state from the API and does what is missing, so it can be repeated after an interruption at any point.
 */
import { existsSync } from "node:fs"
import { setTimeout as sleep } from "node:timers/promises"
import packageJson from "../../../../package.json" with { type: "json" }
import { defaultPaths } from "../../../../protocol/default-paths.ts"
import { err, ok, type Result } from "../../../../protocol/result.ts"
import { waitingFor } from "../../../host/kernel/waiting/progress.ts"
import { exitStatus, failure, print, usageFailure, warn } from "../../../host/output.ts"
import { bearer, fetchWitness, refusalOf } from "../../../host/witness/api.ts"
import { fetchReach, requestInvitation } from "../../../host/witness/invitation.ts"
import { fetchWitnessKeys } from "../../../host/witness/keys.ts"
import { action } from "../../command-line/description.ts"
import { noteChange, noteFields } from "../../command-line/outcome.ts"
import { isOperator, isSameUrl, readSaved, saveWitness } from "../saved.ts"
import { bindingOf, ensureSubdomain, variableOf } from "./account.ts"
import { checkAction } from "./check.ts"
import { apiBase, Cloudflare } from "./cloudflare.ts"
import { type Deployment, openDeployments } from "./deployment.ts"
import { planSecrets, readGiven, type SecretsPlan } from "./secrets.ts"
import { type DeployValues, deployOptions, isSecret, readChanges, variablesAfter } from "./settings.ts"
import { findTarget } from "./target.ts"
import { readToken } from "./token.ts"
import { readCode, Script } from "./upload.ts"

export const deployAction = action({
  summary: "create or upgrade the witness on Cloudflare",
  changes: true,
  about: `Deploys the witness to your Cloudflare account, saves its address and the operator credential for later commands, and
prints an invitation if it has no cluster yet. If the account has a witness, upgrades it and keeps its keys, settings and data.
After an interruption, run it again.`,
  options: deployOptions,
  examples: ["witness deploy", "witness deploy --domain witness.example.com --set JURISDICTION=eu"],
  exitStatus: "0 the witness answers; 1 failed, with the reason; 2 usage error.",
  run: ({ values }) => deploy(values),
  actions: { check: checkAction },
})

async function deploy(values: DeployValues): Promise<number> {
  const changes = readChanges(values)
  const given = readGiven(values)
  const code = readCode()
  const base = apiBase()
  const deployments = openDeployments()
  const saved = readSaved()
  const api = new Cloudflare(base, await readToken(values["token-file"]))
  const { deployment, worker } = await findTarget(api, values, { deployments, savedUrl: saved[0]?.url })
  const { account, name } = deployment
  const script = new Script(api, account, name)

  const workersDev = `https://${name}.${await ensureSubdomain(api, account)}.workers.dev`
  const configured = /^(https:.*?)\/*$/.exec(variableOf(worker, "PUBLIC_URL") ?? "")?.[1]
  const url = (changes.has("PUBLIC_URL") ? changes.get("PUBLIC_URL") : configured) ?? workersDev
  const isAddressKnown = configured !== undefined || changes.has("PUBLIC_URL")
  const isOnWorkersDev = worker !== undefined && (await script.isOnWorkersDev())
  if (!isAddressKnown && !isOnWorkersDev && bindingOf(worker, "WITNESS_KEY"))
    throw usageFailure(
      `${name} is not served at workers.dev; give its address with --set PUBLIC_URL=https://HOST`,
    )
  const variables = variablesAfter(changes, worker, workersDev)
  const operator = saved.find((each) => isOperator(each) && isSameUrl(each.url, url))
  const credential = operator?.credential ?? deployment.credential()
  // Unlike PUBLIC_URL, the workers.dev address cannot lead to another witness by mistake.
  const direct = isOnWorkersDev ? workersDev : (configured ?? url)
  const plan = await planSecrets({ values, given, deployment, worker, url: direct, credential })
  const secrets = Object.entries(plan.set).map(([name, text]) => ({ type: "secret_text", name, text }))

  print(
    `${worker === undefined ? "creating" : "upgrading"} the Worker ${name} (Quorumbeat ${packageJson.version})`,
  )
  // An existing witness gets its domain first, so that a refusal leaves PUBLIC_URL as it was.
  if (values.domain !== undefined && worker !== undefined) await script.attachDomain(values.domain)
  await script.upload(code, [...variables, ...secrets], worker)
  if (values.domain !== undefined && worker === undefined) await script.attachDomain(values.domain)
  if (url === workersDev) await script.enableWorkersDev()
  if (plan.removesNextKey) await script.deleteSecret("WITNESS_KEY_NEXT")
  for (const variable of values.unset)
    if (variable !== "WITNESS_KEY_NEXT" && isSecret(worker, variable)) await script.deleteSecret(variable)
  await script.schedule()
  for (const [variable, value] of changes)
    print(value === undefined ? `${variable} is now unset` : `${variable} is now ${value}`)

  print(`waiting for ${url}; a new address can take some minutes`)
  if (url !== workersDev && !changes.has("PUBLIC_URL"))
    print("This address is from an earlier deployment. If it is wrong, use --domain or --unset PUBLIC_URL.")
  const deadline = performance.now() + values.timeout * 1_000
  const publicKey = await until(deadline, () => askForKey(url, plan))
  print(`the witness answers, with the public key ${publicKey}`)
  print("to check it from end to end, run `quorumbeat witness deploy check`")
  // Each run uploads a new version of the Worker.
  noteChange()
  noteFields({ url, public_key: publicKey, created: worker === undefined })
  deployment.setPending(false)
  const stored = deployment.publicKey()
  if (stored === publicKey) print(`its key and credential are in ${deployment.folder}; back them up`)
  else if (stored !== undefined) warn(`${deployment.folder}/witness.key is not the witness's current key`)
  return invite({ url, publicKey, deployment, plan, deadline })
}

async function askForKey(
  url: string,
  { expected, removesNextKey }: SecretsPlan,
): Promise<Result<string, string>> {
  const keys = await fetchWitnessKeys(url)
  if (keys.kind === "error") return keys
  const [current = "", next] = keys.value.all
  if (current !== (expected.current ?? current))
    return err(`${url} has the key ${current}, expected ${expected.current}`)
  if (next !== (removesNextKey ? undefined : (expected.next ?? next)))
    return err(`${url} has the next key ${next ?? "none"}, expected ${expected.next ?? "none"}`)
  return ok(current)
}

interface Deployed {
  readonly url: string
  readonly publicKey: string
  readonly deployment: Deployment
  readonly plan: SecretsPlan
  readonly deadline: number
}

async function invite({ url, publicKey, deployment, plan, deadline }: Deployed): Promise<number> {
  const { credential } = plan
  const advice =
    "run this command with --credential-file FILE. If the credential is lost, generate one with " +
    "`quorumbeat keygen --credential FILE` and add --replace-credential"
  if (credential === undefined) {
    print(`This computer does not have the operator credential. To save it and get an invitation, ${advice}.`)
    return exitStatus.done
  }
  await until(deadline, async () => {
    const headers = { authorization: bearer(credential) }
    const answer = await fetchWitness(`${url}/v1/witness/clusters?limit=1`, { method: "GET", headers })
    if (answer.kind === "error" || answer.value.isOk) return answer
    const { status, text } = answer.value
    // A new credential takes time to reach every location.
    if (status !== 403 || "OPERATOR_CREDENTIAL_SHA256" in plan.set) return err(refusalOf(status, text))
    const refusal = "the witness is deployed, but it refuses this operator credential"
    throw failure(`${refusal}; ${advice}`)
  })
  deployment.keepCredential(credential)
  const witness = { url, publicKey, credential }
  saveWitness(witness)
  const { clusters } = await until(deadline, () => fetchReach(witness))
  // Each invitation is a secret that stays valid for days, so an upgrade issues none.
  if (clusters.length > 0) {
    print("For another cluster, get an invitation with `quorumbeat witness invite`.")
    return exitStatus.done
  }
  const invitation = await until(deadline, () => requestInvitation(witness))
  noteFields({ invitation })
  const here = existsSync(defaultPaths.config)
    ? `This machine is already a node. To add the witness to its cluster, run:\n\n  quorumbeat witness add ${invitation} --yes\n`
    : "On this machine, `quorumbeat init` needs no invitation."
  print(`
This invitation registers one cluster. Keep it secret. On the first node of a new cluster, run:

  quorumbeat init ${invitation}

${here}
For a Proxmox or pcs cluster, give the invitation to \`quorumbeat qnetd setup\` instead.`)
  return exitStatus.done
}

/** Repeats `attempt` until it succeeds, because a deployment takes time to reach every location. */
async function until<T>(deadline: number, attempt: () => Promise<Result<T, string>>): Promise<T> {
  return waitingFor("the new Worker to answer", async () => {
    for (let pause = 250; ; pause = Math.min(2 * pause, 5_000)) {
      const result = await attempt()
      if (result.kind === "ok") return result.value
      if (performance.now() > deadline)
        throw failure(
          `the Worker is uploaded, but does not answer as expected: ${result.error}; run this command again ` +
            "later. If the address is wrong, use --domain, --set PUBLIC_URL=URL or --unset PUBLIC_URL",
        )
      await sleep(pause)
    }
  })
}
