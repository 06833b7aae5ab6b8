// Real receivers, good and bad, behind a real witness (workerd): one server for each way to answer. The witness is killed and
// restarted in the middle, once without the key that encrypts the receivers' secrets. The paging lane is used, whose first
// retries come after seconds.

import { readFileSync } from "node:fs"
import { join } from "node:path"
import { setTimeout as sleep } from "node:timers/promises"
import { afterAll, beforeAll, describe, expect, it } from "vitest"
import { createReceiverKey } from "../../../node-agent/host/files/key.ts"
import { now, waitFor } from "../../support/cluster/waiting.ts"
import { type Answerer, AnsweringServer } from "../../support/receivers/answering-server.ts"
import { useAlertLab } from "./alert-lab.ts"

const timeout = 40_000
const status =
  (code: number, headers: Record<string, string> = {}): Answerer =>
  (response) =>
    response.writeHead(code, headers).end("{}")
const firstThen =
  (first: Answerer): Answerer =>
  (response, turn, request) =>
    (turn === 0 ? first : status(202))(response, turn, request)

/** By receiver; what it answers. */
const answers: Readonly<Record<string, Answerer>> = {
  accepts: status(202),
  "says-200": status(200),
  malformed: status(400),
  unauthorized: firstThen(status(401)),
  "not-found": firstThen(status(404)),
  gone: status(410),
  "throttled-seconds": firstThen(status(429, { "retry-after": "4" })),
  "throttled-date": firstThen((response) => {
    response.writeHead(429, { "retry-after": new Date(Date.now() + 5_000).toUTCString() }).end()
  }),
  "throttled-mute": status(429),
  fails: firstThen(status(500)),
  "closes-early": firstThen((response) => response.destroy()),
  "cuts-off": firstThen((response) => {
    response.writeHead(200, { "content-length": "1000" }).write("{")
    response.destroy()
  }),
  redirects: status(307, { location: "/trap" }),
  trap: status(202),
  // Of its own rules, which come last.
  pager: status(202),
  hangs: (_response, turn) => {
    // Never answers the first; the second finds it well.
    if (turn > 0) _response.writeHead(202).end("{}")
  },
}
const receivers = Object.keys(answers).filter((name) => name !== "trap" && name !== "pager")

interface Delivery {
  readonly receiver: string
  readonly action: string
  readonly state: string
  readonly incidents: readonly { title: string }[]
  readonly attempts: number
  readonly log: readonly { status?: number; reason: string; ms: number }[]
}

describe("receivers behind a real witness", () => {
  const lab = useAlertLab("delivery")
  const server = new AnsweringServer(answers)
  let url = ""
  const keyFile = (id: number): string => join(lab.directory, `receivers-${id}.key`)

  beforeAll(async () => {
    for (const id of [1, 2]) createReceiverKey(keyFile(id), id)
    lab.cluster.witness.receiverKeyFiles = [keyFile(1)]
    await lab.startWitness()
    url = `http://127.0.0.1:${await server.listen()}`
    // PagerDuty's form, since its lane retries after two seconds; the base address is ours.
    const toml = receivers.map(
      (name) =>
        `[[receiver]]\nname = "${name}"\nkind = "pagerduty"\nrouting_key = "e93facc04764012d7bfb002500d5d1a6"\nurl = "${url}/${name}"\n`,
    )
    expect(await lab.apply(`group_wait = "0s"\n${toml.join("")}`)).toContain(
      `stored: ${receivers.length} receivers`,
    )
  })

  afterAll(() => server.close())

  async function deliveries(): Promise<readonly Delivery[]> {
    const answer = await lab.ask("deliveries?state=")
    return (answer as { readonly deliveries: readonly Delivery[] }).deliveries
  }

  async function settled(name: string, state: string): Promise<Delivery> {
    return waitFor({ what: `${name} ${state}`, limit: timeout, interval: 500 }, async () => {
      // A failing receiver becomes an incident too, and is reported to the others.
      const found = (await deliveries()).find(
        ({ receiver, incidents }) => receiver === name && incidents[0]?.title === "service pump has failed",
      )
      return found?.state === state ? found : undefined
    })
  }

  it("each answer is taken for what it means, and no receiver waits for another", {
    timeout: 120_000,
  }, async () => {
    const posted = now()
    await lab.report("service-failed", "pump")
    for (const name of ["accepts", "says-200"]) {
      await settled(name, "delivered")
      const [first] = server.of(name)
      expect((first?.at ?? Number.NaN) - posted, "the one that hangs held up nobody").toBeLessThan(10_000)
    }
    for (const name of ["unauthorized", "not-found", "fails", "closes-early", "cuts-off"]) {
      const { attempts } = await settled(name, "delivered")
      expect(attempts, name).toBe(2)
    }
    for (const [name, wait] of [
      ["throttled-seconds", 4_000],
      ["throttled-date", 3_000],
    ] as const) {
      expect((await settled(name, "delivered")).attempts).toBe(2)
      const [first, second] = server.of(name)
      expect((second?.at ?? 0) - (first?.at ?? 0), name).toBeGreaterThanOrEqual(wait)
    }
    expect((await settled("malformed", "dead")).attempts).toBe(2)
    expect((await settled("gone", "dead")).attempts).toBe(1)
    expect((await settled("redirects", "pending")).log[0]).toMatchObject({ status: 307 })
    expect(server.of("trap"), "no redirect is followed").toEqual([])
    expect((await settled("hangs", "delivered")).log[0]).toMatchObject({
      reason: expect.stringContaining("no answer"),
    })
    const list = await lab.alerts("list")
    expect(list).toContain("service pump has failed")
    const [id = ""] =
      list
        .split("\n")
        .find((line) => line.includes("pump"))
        ?.split(" ") ?? []
    expect(await lab.alerts("explain", id)).toContain("sent: trigger")
  })

  it("[A3] killed with letters to send: they are sent after the restart", {
    timeout: 60_000,
  }, async () => {
    const before = server.of("accepts").length
    await lab.report("service-blocked", "valve")
    await lab.restartWitness()
    await lab.report("service-lapsed", "third")
    const reported = await waitFor({ what: "told after the restart", limit: timeout, interval: 200 }, () => {
      const bodies = server.of("accepts").slice(before)
      return bodies.some(({ body }) => body.includes("valve")) ? bodies : undefined
    })
    expect(reported.length).toBeGreaterThan(0)
  })

  it("[A11] the receiver key decrypts the receivers' secrets, is reported when missing, and can be changed", {
    timeout: 180_000,
  }, async () => {
    const report = (subject: string): Promise<void> => lab.report("service-failed", subject)
    const witnessLog = (): string => readFileSync(join(lab.directory, "witness.log"), "utf8")
    const isReported = (subject: string): boolean =>
      server.of("pager").some(({ body }) => body.includes(subject))
    const reported = (subject: string): Promise<true> => {
      const instead = (): string => witnessLog().slice(-2_000)
      return waitFor(
        { what: `${subject} is told`, limit: timeout, instead },
        () => isReported(subject) || undefined,
      )
    }
    const restartWith = async (...ids: readonly number[]): Promise<void> => {
      lab.cluster.witness.receiverKeyFiles = ids.map(keyFile)
      await lab.restartWitness()
    }
    const { secret } = lab.cluster.receiver
    const receiver = `name = "pager"\nkind = "webhook"\nurl = "${url}/pager"\nsecret = "${secret}"\n`
    await lab.apply(`group_wait = "0s"\ngroup_by = ["subject"]\n[[receiver]]\n${receiver}`)
    await report("fan")
    await reported("fan")

    await restartWith()
    await report("lamp")
    await waitFor({ what: "the missing key in the log", limit: timeout }, () => {
      return witnessLog().includes("the receivers' secrets cannot be decrypted") || undefined
    })
    await sleep(2_000)
    expect(isReported("lamp"), "sealed with a key that is not there").toBe(false)

    await restartWith(2, 1)
    await reported("lamp")
    // Re-encrypted with the newest key on the next read, so the old key is no longer needed.
    await restartWith(2)
    await report("door")
    await reported("door")
  })
})
