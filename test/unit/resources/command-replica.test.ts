/** The operator's program of a resource with replicas: how it is called, and what its answers mean. */
import { expect, test } from "vitest"
import { NotBegun } from "../../../node-agent/host/programs/outcome.ts"
import type { CommandResource } from "../../../node-agent/resources/command/description.ts"
import { CommandReplica } from "../../../node-agent/resources/command/replica.ts"
import { failedIn } from "../../../node-agent/resources/resource.ts"
import { adjustedInstant, millis } from "../../../protocol/units.ts"
import { contextOf, signal } from "../../support/driver-context.ts"
import { temporaryDirectory } from "../control/fixtures.ts"

/** `script` gets the verb and its arguments. */
function replicaOf(script: string): CommandReplica {
  const shell = (text: string): readonly string[] => ["/bin/sh", "-c", text, "replica"]
  const config: CommandResource = {
    kind: "command",
    name: "store",
    start: shell("true"),
    stop: shell("true"),
    monitor: shell(script),
    replica: shell(script),
    environment: {},
    startTimeout: millis(5_000),
    stopTimeout: millis(5_000),
    monitorTimeout: millis(5_000),
    monitorInterval: millis(1_000),
  }
  return new CommandReplica(config, contextOf(temporaryDirectory()))
}

const peer = { name: "a2", address: "10.0.0.2", epoch: "0.0.1.2" }

test.each([
  [0, { kind: "replica" }],
  [7, { kind: "stopped" }],
  [8, { kind: "primary" }],
  [9, { kind: "failed", reason: "exit status 9" }],
] as const)("monitor: exit status %i", async (status, result) => {
  expect(await replicaOf(`exit ${status}`).monitor()).toEqual(result)
})

test("position has a line for the instance, and one for each replica that a primary sends to", async () => {
  const replica = replicaOf('[ "$1" = position ] && printf "0.0.1.2 700\\na2 650\\n"')
  expect(await replica.position()).toEqual({ epoch: "0.0.1.2", offset: 700 })
  expect(await replica.progress("0.0.1.2")).toEqual({ offset: 700, replicas: [{ name: "a2", offset: 650 }] })
})

test("[RS10] what a new primary has of an earlier epoch is no measure for its replicas", async () => {
  const replica = replicaOf('printf "0.0.1.2 700\\na2 650\\n"')
  expect(await replica.progress("0.0.1.9")).toEqual({ offset: 0, replicas: [{ name: "a2", offset: 0 }] })
})

test.each(["", "700", "none 700", "0.0.1.2 much"])("position: %j is no position", async (text) => {
  await expect(replicaOf(`echo '${text}'`).position()).rejects.toThrow("no line EPOCH OFFSET")
})

test("position: a failing program is reported with its exit status", async () => {
  await expect(replicaOf("exit 5").position()).rejects.toThrow("position: exit status 5")
})

test("a promotion that is refused as too late is still recognized under the name of its step", async () => {
  const late = { epoch: "0.0.1.2", deadline: adjustedInstant(0) }
  const promotion = replicaOf("true").promote(late, signal).catch(failedIn("promote"))
  await expect(promotion).rejects.toBeInstanceOf(NotBegun)
  await expect(promotion).rejects.toThrow("promote: not begun")
})

test("[RS15] follow gets the primary, and exit status 3 means that the data have diverged", async () => {
  const check =
    '[ "$1 $QUORUMBEAT_PRIMARY $QUORUMBEAT_PRIMARY_ADDRESS $QUORUMBEAT_EPOCH" = "follow a2 10.0.0.2 0.0.1.2" ]'
  expect(await replicaOf(check).follow(peer, signal)).toEqual("following")
  expect(await replicaOf("exit 3").follow(peer, signal)).toEqual("diverged")
  await expect(replicaOf("exit 4").follow(peer, signal)).rejects.toThrow("exit status 4")
})

test("wait-for gets the names of the nodes", async () => {
  const replica = replicaOf('[ "$*" = "wait-for a2 a3" ]')
  await expect(replica.waitFor([peer, { ...peer, name: "a3" }], 0, signal)).resolves.toBeUndefined()
})

test("a program that declares nothing makes no marks, whatever else it prints, and the status says so", async () => {
  const replica = replicaOf("echo 0.0.1.2 700 primary since=today")
  expect(await replica.position()).toEqual({ epoch: "0.0.1.2", offset: 700 })
  expect(await replica.progress("0.0.1.2")).toEqual({ offset: 700, replicas: [] })
  expect(replica.notes()).toMatchObject([{ effect: "info", text: expect.stringContaining("may delete") }])
})

test("a program may declare its identity, a durable offset, and that rejoin keeps the data", async () => {
  const replica = replicaOf("echo 0.0.1.2 700 markable=690 identity=7f-1 rejoin=keeps-data")
  expect(await replica.position()).toEqual({ epoch: "0.0.1.2", offset: 700, identity: "7f-1" })
  expect(await replica.progress("0.0.1.2")).toMatchObject({ markable: 690, identity: "7f-1" })
  expect(await replica.progress("0.0.1.9")).toMatchObject({ markable: 0 })
  expect(replica.notes()).toEqual([])
  await expect(replicaOf("echo 0 1 markable=yes").position()).rejects.toThrow("an offset after markable=")
})

test.each(["all", "diverged-writes"] as const)("rejoin is told to keep %s", async (keep) => {
  await expect(
    replicaOf(`[ "$QUORUMBEAT_KEEP" = ${keep} ]`).rejoin(peer, signal, keep),
  ).resolves.toBeUndefined()
})
