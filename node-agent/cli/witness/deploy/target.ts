/**
 * Chooses the Worker to deploy. A second witness is only created on request: its clusters would be apart
 * from the others, and the upgrade that the user meant would not have happened.
 */
import { randomBytes } from "node:crypto"
import packageJson from "../../../../package.json" with { type: "json" }
import { failure, usageFailure } from "../../../host/output.ts"
import { findAccount, findWorkers, isWitness, type Worker } from "./account.ts"
import type { Cloudflare } from "./cloudflare.ts"
import { Deployment } from "./deployment.ts"
import { type DeployValues, newerRelease } from "./settings.ts"
import { migrationTag } from "./upload.ts"

export interface Target {
  readonly deployment: Deployment
  /** `undefined` if the Worker is to be created. */
  readonly worker: Worker | undefined
}

interface SavedDeployments {
  readonly deployments: readonly Deployment[]
  /** Of the witness that this computer has saved. */
  readonly savedUrl: string | undefined
}

export async function findTarget(
  api: Cloudflare,
  values: DeployValues,
  known: SavedDeployments,
): Promise<Target> {
  const accounts = known.deployments.map((each) => each.account)
  const account = values.account ?? (process.env.CLOUDFLARE_ACCOUNT_ID || (await findAccount(api, accounts)))
  if (!/^[0-9a-f]{32}$/.test(account))
    throw usageFailure("expected an account id of 32 hexadecimal digits, as in the dashboard's address")
  const workers = await findWorkers(api, account, values.name)
  const witnesses = workers.filter(isWitness)
  const named = workers.find(({ name }) => name === values.name)
  if (named !== undefined && !isWitness(named))
    throw failure(`the Worker ${named.name} is not a Quorumbeat witness; choose another --name`)
  const own = known.deployments.filter((each) => each.account === account)
  const unfinished = own.find(({ name, isPending }) => isPending && name === (values.name ?? name))
  if (named !== undefined && values.new && unfinished === undefined)
    throw failure(`the witness ${named.name} exists; to upgrade it, leave out --new`)
  const worker = values.new ? witnesses.find(({ name }) => name === unfinished?.name) : only(witnesses)
  if (worker !== undefined) {
    requireUpgrade(worker, values)
    return { deployment: new Deployment(account, worker.name), worker }
  }
  if (!values.new) await requireFirst(api, account, values, known)
  // The name is a secret, because anybody who knows the address can use up the account's requests.
  const name = values.name ?? unfinished?.name ?? `quorumbeat-${randomBytes(12).toString("hex")}`
  const deployment = new Deployment(account, name)
  deployment.setPending(true)
  return { deployment, worker: undefined }
}

function only(witnesses: readonly Worker[]): Worker | undefined {
  if (witnesses.length <= 1) return witnesses[0]
  const names = witnesses.map(({ name }) => name).join(", ")
  throw usageFailure(`the account has several witnesses: ${names}; choose one with --name`)
}

async function requireFirst(
  api: Cloudflare,
  account: string,
  values: DeployValues,
  known: SavedDeployments,
): Promise<void> {
  const advice = "to create another witness, use --new"
  const [other] =
    values.name === undefined ? [] : (await findWorkers(api, account, undefined)).filter(isWitness)
  if (other !== undefined)
    throw failure(
      `there is no Worker ${values.name}, but the account has the witness ${other.name}; ${advice}`,
    )
  const earlier = known.deployments.find((each) => !each.isPending && each.credential() !== undefined)
  if (earlier !== undefined)
    throw failure(
      `this computer has deployed ${earlier.name} to account ${earlier.account}, but account ${account} has ` +
        `no witness; check the token and --account or, ${advice}`,
    )
  if (known.savedUrl !== undefined)
    throw failure(
      `this computer uses the witness ${known.savedUrl}, which is not in account ${account}; ${advice}`,
    )
}

function requireUpgrade(worker: Worker, { force }: DeployValues): void {
  const { name, migrationTag: tag = migrationTag } = worker
  const install = `this program is ${packageJson.version}; install a newer Quorumbeat`
  if (tag !== migrationTag) throw failure(`${name} has the unknown migration ${tag}, and ${install}`)
  const newer = newerRelease(worker)
  if (newer !== undefined && !force)
    throw failure(`${name} runs ${newer}, and ${install}, or downgrade the witness with --force`)
}
