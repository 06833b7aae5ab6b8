// `quorumbeat alerts add` against a real witness (workerd). The services are one mock on loopback.

import { writeFileSync } from "node:fs"
import { createServer } from "node:http"
import type { AddressInfo } from "node:net"
import { join } from "node:path"
import { afterAll, beforeAll, describe, expect, it } from "vitest"
import { useAlertLab } from "./alert-lab.ts"

describe("[A19] alerts add", () => {
  const lab = useAlertLab("add")
  const asked: string[] = []
  const server = createServer(async (request, response) => {
    const body = JSON.parse(Buffer.concat(await request.toArray()).toString())
    asked.push([request.url, request.headers.authorization, body.topic].join(" ").trim())
    response.writeHead(request.url === "/wrong" ? 404 : 200).end('{"id":"1"}')
  })
  let host = ""

  beforeAll(async () => {
    await lab.startWitness()
    await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve))
    host = `127.0.0.1:${(server.address() as AddressInfo).port}`
  })
  afterAll(() => {
    server.close()
    server.closeAllConnections()
  })

  it("stores and tests a receiver, keeps the others, and can be repeated", async () => {
    const first = await lab.alerts("add", "ntfy", `http://ann:p%40ss@${host}/ntfy/cluster`)
    expect(first).toMatch(/receiver ntfy \(ntfy\): added.*\nntfy +trigger +delivered/)
    expect(await lab.alerts("add", "ntfy", `http://${host}/ntfy/cluster`)).toContain("unchanged")
    expect(asked).toEqual(Array(4).fill(`/ntfy/ Basic ${btoa("ann:p@ss")} cluster`))
    const token = join(lab.directory, "token")
    writeFileSync(token, "0123456789\n", { mode: 0o400 })
    await lab.alerts("add", "incident-io", `http://${host}/v2/alert_events/http/s1`, `token-file=${token}`)
    expect(asked.at(-1)).toBe("/v2/alert_events/http/s1 Bearer 0123456789")
    const { receivers } = (await lab.ask("rules")) as { receivers: { kind: string }[] }
    expect(receivers.map(({ kind }) => kind)).toEqual(["webhook", "ntfy", "incident-io"])
  })

  it("fails with advice if a setting is missing or the test is not delivered", async () => {
    await expect(
      lab.alerts("add", "telegram", `123:${"a".repeat(20)}`, `url=http://${host}`),
    ).rejects.toThrow("chat_id: this key is missing; add the chat's number")
    await expect(lab.alerts("add", "webhook", `http://${host}/wrong`)).rejects.toThrow(
      "again with --name webhook",
    )
    expect(await lab.alerts("add", "webhook", `http://${host}/right`, "--name", "webhook")).toContain(
      "updated",
    )
    expect(asked.at(-1)).toBe("/right")
  })

  it("is undone by alerts remove, which fails for an unknown name", async () => {
    await lab.alerts("add", "webhook", `http://${host}/spare`, "--name", "spare")
    expect(await lab.alerts("remove", "spare")).toContain("receiver spare: removed")
    expect(JSON.stringify(await lab.ask("rules"))).not.toContain("spare")
    await expect(lab.alerts("remove", "spare")).rejects.toThrow("there is no receiver spare")
  })
})
