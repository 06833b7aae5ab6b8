// Failover, switchover and restarts of a real Redis.

import { spawn } from "node:child_process"
import { once } from "node:events"
import { expect, it } from "vitest"
import { nodeId } from "../../../protocol/units.ts"
import { waitFor } from "../../support/cluster/waiting.ts"
import { cache, isInSync, names, password, timeout, useRedis, virtualIp } from "./redis-lab.ts"

const { lab, shown, ask } = useRedis()

it("[RD1] what a replica has confirmed outlives the machine of the primary, which returns as a replica", async () => {
  // Without a2, a1 has no quorum.
  expect(await shown("the data on both machines", isInSync)).toBe("a1")
  const keys = Array.from({ length: 50 }, (_, index) => `key${index}`)
  const answers = ask(...keys.map((key) => `SET ${key} ${key}`), "WAIT 1 5000")
  expect(answers.at(-1)).toBe("1")
  await lab.agent("a1").kill()
  await shown("a2 is the primary", ({ state, owner }) => state === "running" && owner === "a2")
  expect(ask(...keys.map((key) => `GET ${key}`))).toEqual(keys)
  lab.agent("a1").start()
  await shown("the machine is back and in sync", isInSync)
})

it("[RD2] a move loses no write that was acknowledged", async () => {
  const first = await shown("both in sync", isInSync)
  const target = names.find((name) => name !== first) ?? ""
  const write = ["redis-cli", "-h", virtualIp, "-r", "-1", "-i", "0.01", "INCR", "counter"]
  const writer = spawn("ip", ["netns", "exec", lab.machines.network.name("client"), ...write], {
    env: { ...process.env, REDISCLI_AUTH: password },
    stdio: ["ignore", "pipe", "ignore"],
  })
  let answers = ""
  writer.stdout.on("data", (text) => {
    answers += text
  })
  const ended = once(writer, "exit")
  await waitFor({ what: "100 writes", limit: timeout }, () => answers.split("\n").length > 100 || undefined)
  await lab
    .agent(first)
    .command({ kind: "service-move", service: cache, to: nodeId(lab.agent(target).node.id) })
  await shown("the service moved", ({ state, owner }) => state === "running" && owner === target)
  writer.kill()
  await ended
  const acknowledged = Math.max(...answers.split("\n").map(Number).filter(Number.isInteger))
  expect(Number(ask("GET counter")[0])).toBeGreaterThanOrEqual(acknowledged)
})

it("service restart restarts the replica, and then the primary by a switchover", async () => {
  const first = await shown("both in sync", isInSync)
  const processes = () => names.map((name) => lab.machines.of(name).run("cat", "/run/redis/redis-server.pid"))
  const before = processes()
  ask("SET restarted yes")
  const { runtimeDirectory } = lab.agent(first).node
  expect(
    await lab.cluster.quorumbeat("service", "restart", cache, "--runtime-dir", runtimeDirectory),
  ).toContain(`${first}: switching over`)
  expect(processes().filter((pid, index) => pid === before[index])).toEqual([])
  expect(ask("GET restarted")).toEqual(["yes"])
})

it("a snapshot is not lost because appendonly was only written into the file", async () => {
  const owner = await shown("both in sync", isInSync)
  const other = names.find((name) => name !== owner) ?? ""
  const machine = lab.machines.of(other)
  const cli = `REDISCLI_AUTH='${password}' redis-cli -s /run/redis/redis.sock`
  expect(ask("SET kept yes", "WAIT 1 5000")).toEqual(["OK", "1"])
  machine.run("sh", "-c", `${cli} save`)
  await lab.agent(other).kill()
  machine.run("rm", "-r", "/var/lib/redis/appendonlydir")
  lab.agent(other).start()
  await waitFor({ what: "a failing start in the status", limit: timeout, interval: 200 }, async () => {
    const { replicas = [] } = (await lab.agent(other).status())?.status.services[0] ?? {}
    return replicas.some(({ notes = [] }) => notes[0]?.text.startsWith("start: ")) || undefined
  })
  expect(machine.run("ls", "/var/lib/redis")).not.toContain("appendonlydir")
})
