/** An invitation registers one cluster, and is then that cluster's credential and nothing else. */
import { createExecutionContext } from "cloudflare:test"
import * as jose from "jose"
import { afterEach, expect, it, vi } from "vitest"
import { registryName } from "../../../worker/cluster/cluster.ts"
import { hashOf } from "../../../worker/cluster/credentials.ts"
import type { Environment } from "../../../worker/common/environment.ts"
import { isGenuine } from "../../../worker/http/credential.ts"
import worker from "../../../worker/index.ts"
import {
  environment,
  generateKey,
  operatorCredential,
  send,
  sendAsOperator,
  TestCluster,
} from "../witness-client.ts"

afterEach(() => void vi.useRealTimers())

class Invited {
  readonly id: string
  readonly credential: string
  secrets: Environment = environment

  constructor({ id, credential }: { readonly id: string; readonly credential: string }) {
    this.id = id
    this.credential = credential
  }

  send(method: string, path: string, body?: object): Promise<Response> {
    const headers = { authorization: `Bearer ${this.credential}`, "content-type": "application/json" }
    return send(
      path,
      { method, headers, body: body === undefined ? null : JSON.stringify(body) },
      this.secrets,
    )
  }

  /** The status of a success, or the reason of a refusal. */
  async ask(method: string, path: string, body?: object): Promise<number | string> {
    const response = await this.send(method, path, body)
    return response.ok ? response.status : (await response.json<{ error: { reason: string } }>()).error.reason
  }

  register(cluster: TestCluster, settings: object = {}): Promise<number | string> {
    return this.ask("PUT", pathOf(cluster), cluster.configuration(settings))
  }
}

const pathOf = ({ name }: TestCluster): string => `/v1/clusters/${name}`

async function invite(wanted: object = {}, query = ""): Promise<Invited> {
  const response = await sendAsOperator(`/v1/invitations${query}`, {
    method: "POST",
    body: JSON.stringify(wanted),
  })
  expect(response.status).toBe(201)
  return new Invited(await response.json())
}

async function invitedCluster(): Promise<readonly [Invited, TestCluster]> {
  const [invited, cluster] = [await invite(), await TestCluster.unregistered()]
  expect(await invited.register(cluster)).toBe(201)
  return [invited, cluster]
}

async function unusedIds(): Promise<readonly string[]> {
  const { invitations } = await (await sendAsOperator("/v1/invitations")).json<{ invitations: Invited[] }>()
  return invitations.map(({ id }) => id)
}

it("[W22] becomes the listed admin credential of the first cluster that it registers", async () => {
  const [invited, cluster] = [await invite(), await TestCluster.unregistered()]
  expect(await unusedIds()).toContain(invited.id)
  expect(await (await invited.send("GET", "/v1/clusters")).json()).toMatchObject({ clusters: [] })
  expect(await invited.register(cluster, { version: "one" })).toBe("configuration-malformed")
  expect(await invited.register(cluster)).toBe(201)
  expect(await invited.register(cluster)).toBe(200)
  expect(await invited.register(cluster, { version: 2 })).toBe(200)
  expect(await (await invited.send("GET", `${pathOf(cluster)}/credentials`)).json()).toMatchObject({
    credentials: [{ id: invited.id, scope: "admin" }],
  })
  expect(await (await invited.send("GET", "/v1/clusters")).json()).toEqual({ clusters: [cluster.name] })
  expect(await unusedIds()).not.toContain(invited.id)
})

it.each(["unused", "used"])("opens no other cluster, and nothing of the operator's: %s", async (state) => {
  const invited = state === "used" ? (await invitedCluster())[0] : await invite()
  const other = await TestCluster.create()
  const refusal = state === "used" ? "credential-invalid" : "cluster-exists"
  expect(await invited.register(other, { version: 2 })).toBe(refusal)
  for (const [method, path] of [
    ["GET", pathOf(other)],
    ["DELETE", pathOf(other)],
    ["PUT", `${pathOf(other)}/alerts/rules`],
    ["GET", "/v1/witness/clusters"],
    ["GET", "/v1/invitations"],
    ["POST", "/v1/invitations"],
    ["DELETE", `/v1/invitations/${invited.id}`],
  ] as const)
    expect(await invited.ask(method, path), `${method} ${path}`).toBe("credential-invalid")
  expect(await (await invited.send("POST", "/v1/invitation/accept")).text()).not.toContain(other.name)
  expect(await invited.register(await TestCluster.unregistered())).toBe(state === "used" ? refusal : 201)
})

async function browse(path: string, init: RequestInit): Promise<Response> {
  return worker.fetch(
    new Request(`https://witness.example${path}`, init),
    environment,
    createExecutionContext(),
  )
}

it("signs in to the dashboard of its own cluster only", async () => {
  const [{ credential }, own] = await invitedCluster()
  const other = await TestCluster.create()
  const signIn = (cluster: string): Promise<Response> =>
    browse("/dashboard/sign-in", {
      method: "POST",
      headers: { origin: "https://witness.example", host: "witness.example" },
      body: new URLSearchParams({ cluster, credential }),
    })
  expect([(await signIn(other.name)).status, (await signIn("")).status]).toEqual([403, 403])
  const headers = { cookie: (await signIn(own.name)).headers.get("set-cookie")?.split(";")[0] ?? "" }
  expect((await browse(`/dashboard/${own.name}/`, { headers })).status).toBe(200)
  expect((await browse(`/dashboard/${other.name}/`, { headers })).status).toBe(401)
  expect(await (await browse("/dashboard/", { headers })).text()).not.toContain(other.name)
})

it("[W22] binds to one of several clusters that use it at the same time", async () => {
  const invited = await invite()
  const clusters = await Promise.all([1, 2, 3, 4].map(() => TestCluster.unregistered()))
  const outcomes = await Promise.all(clusters.map((cluster) => invited.register(cluster)))
  expect(outcomes.toSorted()).toEqual([201, "credential-invalid", "credential-invalid", "credential-invalid"])
})

/** A registration that ended after its first step. */
async function claim({ id, credential }: Invited, { name }: TestCluster) {
  const command = { kind: "claim", cluster: name, id, hash: await hashOf(credential) } as const
  const claimed = await environment.CLUSTER.getByName(registryName).invitation(command)
  if (claimed.kind === "error") throw new Error(claimed.error.reason)
  return claimed.value
}

it("[W22] repeats an interrupted registration, for that name only", async () => {
  const [invited, cluster] = [await invite(), await TestCluster.unregistered()]
  const claimed = await claim(invited, cluster)
  expect(await invited.register(await TestCluster.unregistered())).toBe("credential-invalid")
  await cluster.stub.configure(cluster.name, JSON.stringify(cluster.configuration()), claimed)
  expect(await invited.register(cluster)).toBe(200)
  expect(await invited.ask("GET", pathOf(cluster))).toBe(200)
})

it("[W22] does not take a cluster that another client registered during the interruption, and stays usable", async () => {
  const [invited, cluster] = [await invite(), await TestCluster.unregistered()]
  await claim(invited, cluster)
  expect((await cluster.configure()).status).toBe(201)
  expect(await invited.register(cluster, { version: 2 })).toBe("cluster-exists")
  expect(await invited.register(await TestCluster.unregistered())).toBe(201)
})

it("[W22] stays revoked even if its registration never finished", async () => {
  const [invited, cluster] = [await invite(), await TestCluster.unregistered()]
  await cluster.stub.configure(
    cluster.name,
    JSON.stringify(cluster.configuration()),
    await claim(invited, cluster),
  )
  await cluster.configure()
  await sendAsOperator(`${pathOf(cluster)}/credentials/${invited.id}`, { method: "DELETE" })
  expect(await invited.register(cluster)).toBe("credential-invalid")
})

it("[W22] takes an existing cluster only if it was made for that name", async () => {
  const cluster = await TestCluster.create()
  const [first, second] = [await invite({ cluster: cluster.name }), await invite({ cluster: cluster.name })]
  expect(await first.register(await TestCluster.unregistered())).toBe("credential-invalid")
  expect(await first.register(cluster)).toBe(200)
  expect(await second.ask("GET", pathOf(cluster))).toBe("credential-invalid")
  expect(await (await second.send("POST", "/v1/invitation/accept")).json()).toEqual({
    clusters: [cluster.name],
  })
  expect(await second.ask("GET", pathOf(cluster))).toBe(200)
})

it("[W22] for a name keeps other invitations from taking that name", async () => {
  const cluster = await TestCluster.unregistered()
  const [named, other] = [await invite({ cluster: cluster.name }), await invite()]
  expect(await other.register(cluster)).toBe("cluster-exists")
  expect(await named.register(cluster)).toBe(201)
})

it("[W22] expires only while it is unused", async () => {
  const [used, cluster] = await invitedCluster()
  const [unused, longer] = [await invite(), await invite({ expires_in_days: 8 })]
  vi.useFakeTimers({ toFake: ["Date"], now: Date.now() + 7 * 86_400_000 })
  expect(await unused.register(await TestCluster.unregistered())).toBe("invitation-invalid")
  expect(await unusedIds()).not.toContain(unused.id)
  expect(await longer.register(await TestCluster.unregistered())).toBe(201)
  expect(await used.register(cluster)).toBe(200)
})

it("can be revoked before it is used", async () => {
  const invited = await invite()
  expect((await sendAsOperator(`/v1/invitations/${invited.id}`, { method: "DELETE" })).status).toBe(200)
  expect(await invited.register(await TestCluster.unregistered())).toBe("invitation-invalid")
})

it.each(["credentials", "invitations"])(
  "stays revoked after a move and a deletion: through %s",
  async (route) => {
    const [invited, cluster] = await invitedCluster()
    const parent = route === "credentials" ? pathOf(cluster) : "/v1"
    expect((await sendAsOperator(`${parent}/${route}/${invited.id}`, { method: "DELETE" })).status).toBe(200)
    expect(await invited.register(cluster)).toBe("credential-invalid")
    expect(await invited.ask("POST", "/v1/invitation/accept")).toBe("invitation-invalid")
    expect((await sendAsOperator(`${pathOf(cluster)}/move`, { method: "POST" })).status).toBe(200)
    expect(await invited.register(cluster)).toBe("credential-invalid")
    expect((await sendAsOperator(pathOf(cluster), { method: "DELETE" })).status).toBe(200)
    expect(await invited.register(cluster)).toBe("invitation-invalid")
    expect(await invited.register(await TestCluster.unregistered())).toBe("invitation-invalid")
  },
)

it("moves with its cluster and ends with it, and the next cluster of that name inherits nothing", async () => {
  const [invited, cluster] = await invitedCluster()
  const spare = await invite({ cluster: cluster.name })
  expect(await invited.ask("POST", `${pathOf(cluster)}/move`)).toBe(200)
  expect(await invited.ask("POST", `${pathOf(cluster)}/credentials`, { name: "old", scope: "read" })).toBe(
    200,
  )
  expect(await invited.ask("DELETE", pathOf(cluster))).toBe(200)
  for (const each of [invited, spare]) expect(await each.register(cluster)).toBe("invitation-invalid")
  const next = await invite()
  expect(await next.register(cluster)).toBe(201)
  expect(await invited.ask("GET", pathOf(cluster))).toBe("credential-invalid")
  expect(await (await next.send("GET", `${pathOf(cluster)}/changes`)).json()).toMatchObject({
    changes: [{ by: `invitation-${next.id}`, what: "register" }],
  })
  await next.ask("DELETE", pathOf(cluster))
})

it("is valid or revoked as before after a rotation of the witness key", async () => {
  const [[kept, keptCluster], [revoked, revokedCluster]] = [await invitedCluster(), await invitedCluster()]
  await sendAsOperator(`/v1/invitations/${revoked.id}`, { method: "DELETE" })
  const key = JSON.stringify(await jose.exportJWK((await generateKey()).privateKey))
  const during = { ...environment, WITNESS_KEY_NEXT: key }
  const operator = new Invited({ id: "", credential: operatorCredential })
  operator.secrets = during
  const issuedDuring = new Invited(await (await operator.send("POST", "/v1/invitations", {})).json())
  for (const secrets of [during, { ...environment, WITNESS_KEY: key }]) {
    for (const each of [kept, revoked, issuedDuring]) each.secrets = secrets
    expect(await kept.register(keptCluster)).toBe(200)
    expect(await revoked.register(revokedCluster)).toBe("credential-invalid")
  }
  expect(await issuedDuring.register(await TestCluster.unregistered())).toBe(201)
})

it("[W22] is told from a made-up secret without any object", async () => {
  const { credential } = await invite()
  const secrets = { WITNESS_KEY: environment.WITNESS_KEY } as Environment
  expect(await isGenuine(secrets, credential)).toBe(true)
  for (const at of [3, 20, credential.length - 1]) {
    const changed = credential.slice(0, at) + (credential[at] === "0" ? "1" : "0") + credential.slice(at + 1)
    expect(await isGenuine(secrets, changed)).toBe(false)
    const madeUp = new Invited({ id: "", credential: changed })
    expect(await madeUp.register(await TestCluster.unregistered())).toBe("credential-invalid")
  }
})

const redeem = "/v1/invitation/redeem"
const nonce = (digit: string) => ({ nonce: digit.repeat(64) })

async function redeemed(word: Invited): Promise<Invited> {
  const answer = await word.send("POST", redeem, nonce("a"))
  return new Invited({ id: word.id, ...(await answer.json<{ credential: string }>()) })
}

it("[W22] works once, and only its first user can repeat that", async () => {
  const cluster = await TestCluster.unregistered()
  const word = await invite({ cluster: cluster.name }, "?once=true")
  expect(await word.register(cluster)).toBe("invitation-not-redeemed")
  expect(await word.ask("POST", "/v1/invitation/accept")).toBe("invitation-not-redeemed")
  const own = await redeemed(word)
  for (const status of [201, 200]) {
    expect(await word.ask("POST", redeem, nonce("b"))).toBe("invitation-used")
    expect(await word.register(cluster)).toBe("invitation-used")
    expect(await word.ask("GET", pathOf(cluster))).toBe("credential-invalid")
    expect((await redeemed(word)).credential).toBe(own.credential)
    expect(await own.register(cluster)).toBe(status)
  }
  await sendAsOperator(`/v1/invitations/${word.id}`, { method: "DELETE" })
  expect(await (await redeemed(word)).ask("GET", pathOf(cluster))).toBe("credential-invalid")
})

it("[W22] is redeemed by one of several clients, and by none after it has expired", async () => {
  const [word, late] = [await invite({}, "?once=true"), await invite({}, "?once=true")]
  const outcomes = await Promise.all(["a", "b", "c"].map((digit) => word.ask("POST", redeem, nonce(digit))))
  expect(outcomes.toSorted()).toEqual([200, "invitation-used", "invitation-used"])
  vi.useFakeTimers({ toFake: ["Date"], now: Date.now() + 7 * 86_400_000 })
  expect(await late.ask("POST", redeem, nonce("a"))).toBe("invitation-invalid")
})

it("stays the credential of a cluster that a client of 0.3.0 has registered with it", async () => {
  const [word, cluster] = await invitedCluster()
  expect((await redeemed(word)).credential).toBe(word.credential)
  expect(await word.register(cluster)).toBe(200)
})
