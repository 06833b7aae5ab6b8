// Debian's Heartbeat and the cluster imported from its files go through the same course. The latter replaces a
// running Heartbeat, with the commands that the import prints.
import { setTimeout as sleep } from "node:timers/promises"
import { afterAll, expect, it } from "vitest"
import { fetchStatus } from "../../../node-agent/cli/agent-client.ts"
import { defaultPaths } from "../../../protocol/default-paths.ts"
import { now, waitFor } from "../../support/cluster/waiting.ts"
import { createWorkplace, removeWorkplace } from "../../support/cluster/workplace.ts"
import { HeartbeatPair, nodes, type Product } from "../../support/migration/heartbeat-pair.ts"

const workplace = await createWorkplace("like-heartbeat")
afterAll(() => removeWorkplace(workplace))

const timeout = 900_000
const patience = { limit: 120_000, interval: 500 }
const common = `keepalive 1
deadtime 6
deadping 4
initdead 15
respawn hacluster /usr/libexec/heartbeat/ipfail`

/** a1 breaks ties, so a2 is the node that loses power. */
const groups =
  "a2 10.0.0.50/24 app::db \\\n  app::web\na2 IPaddr2::10.0.0.52/24/eth0\na1 IPaddr::10.0.0.51/24/eth0 app::mail\n"
const spread = "a1: 51 mail; a2: 50 52 db web"
const onFirst = "a1: 50 51 52 db mail web; a2:"
const onSecond = "a1:; a2: 50 51 52 db mail web"

it.concurrent.each([
  { failback: "on", ping: "ping 10.0.0.250" },
  { failback: "off", ping: "ping_group routers 10.0.0.250 10.0.0.249" },
])(
  "with auto_failback $failback and $ping, the same runs on the same nodes",
  { timeout },
  async ({ failback, ping }) => {
    const files = { haCf: `${common}\nauto_failback ${failback}\n${ping}`, haresources: groups }
    const [theirs, ours] = await underBoth(failback, files, async (pair, product) => {
      const starts: (readonly string[])[] = []
      const step = async (name: string, placement: string, hold = 3_000): Promise<void> => {
        await settles(pair, `${product}, ${name}`, placement, hold)
        // Heartbeat may start a group twice at once. Different groups have no order.
        starts.push([...new Set(pair.takeStarts())].filter((line) => !line.includes("mail")))
      }
      await step("first start", spread, 12_000)
      await pair.machines.of("a2").turnOff()
      await step("power cut", onFirst)
      await pair.boot("a2", product)
      await step("node returns", failback === "on" ? spread : onFirst, 20_000)
      pair.machines.of("a1").run("nft", dropping("ip saddr 10.0.0.250"))
      await step("ping target lost", onSecond, 10_000)
      pair.machines.of("a1").run("nft", "delete table ip fault")
      await step(
        "ping target returns",
        failback === "on" ? spread : onSecond,
        failback === "on" ? 3_000 : 20_000,
      )
      return starts
    })
    expect(theirs[1]).toEqual(["a1 db start", "a1 web start"])
    expect(ours).toEqual(theirs)
  },
)

// Neither file reacts to a lost ping target, because ipfail does not run without auto_failback.
it.concurrent.each(["auto_failback on", "ping 10.0.0.250"])(
  "with only %s, failed starts differ as the ledger says",
  { timeout },
  async (line) => {
    const haresources =
      "a2 10.0.0.50/24 app::web\na2 10.0.0.53/24 app::once::a2\na2 10.0.0.54/24 app::never::a1,a2\n"
    const files = { haCf: `${common}\n${line}`, haresources }
    const [theirs, ours] = await underBoth(line.replace(/ .*/, ""), files, async (pair, product) => {
      const placement = product === "heartbeat" ? "a1:; a2: 50 web" : "a1: 53 once; a2: 50 web"
      await settles(pair, `${product}, failed starts`, placement, 0)
      pair.machines.of("a2").run("nft", dropping("ip saddr 10.0.0.250"))
      // Heartbeat reacts 30 s after it has given up a group. Each retry adds the group's address for a moment.
      await sleep(55_000)
      await settles(pair, `${product}, ping target lost`, placement, 0)
      const starts = [...new Set(pair.takeStarts())].sort()
      if (product === "quorumbeat") {
        for (const machine of pair.machines.all) machine.run("nft", dropping("ip protocol udp"))
        await sleep(15_000)
        expect(await members(pair), "the serial line alone keeps the ring").toBe(2)
      }
      return starts
    })
    expect(theirs).toEqual(["a2 never a1,a2 start", "a2 once a2 start", "a2 web start"])
    expect(ours).toEqual(["a1 never a1,a2 start", "a1 once a2 start", ...theirs])
  },
)

function dropping(match: string): string {
  return `add table ip fault; add chain ip fault in { type filter hook input priority 0; }; add rule ip fault in ${match} drop`
}

/** Waits for the placement, which must then last for `hold` ms. */
async function settles(pair: HeartbeatPair, what: string, placement: string, hold: number): Promise<void> {
  await waitFor(
    { what, ...patience, instead: () => pair.placement() },
    () => pair.placement() === placement || undefined,
  )
  for (const end = now() + hold; now() < end; await sleep(1_000))
    expect(pair.placement(), what).toBe(placement)
}

async function underBoth<Result>(
  name: string,
  files: { haCf: string; haresources: string },
  course: (pair: HeartbeatPair, product: Product) => Promise<Result>,
): Promise<readonly [theirs: Result, ours: Result]> {
  const run = async (product: Product): Promise<Result> => {
    const pair = new HeartbeatPair(workplace, `${name}-${product}`, files)
    try {
      await pair.start()
      if (product === "quorumbeat") await cutOver(pair)
      return await course(pair, product)
    } finally {
      await pair.remove()
    }
  }
  const runs = [run("heartbeat"), run("quorumbeat")] as const
  const errors = (await Promise.allSettled(runs)).flatMap((outcome) =>
    "reason" in outcome ? outcome.reason : [],
  )
  if (errors.length > 0) throw new AggregateError(errors)
  return await Promise.all(runs)
}

async function cutOver(pair: HeartbeatPair): Promise<void> {
  const files = `/etc/ha.d/ha.cf /etc/ha.d/haresources a2=${pair.machines.of("a2").folder("ha.cf")}`
  const printed = await pair.run("a1", `quorumbeat import heartbeat ${files} --shared-data no`)
  const init = /quorumbeat init .*/.exec(printed)?.[0].replace(" INVITATION", "")
  await pair.run("a1", `touch init.log; exec >init.log 2>&1; ${init} &`)
  let log = ""
  const join = await waitFor({ what: "a token", ...patience, instead: () => log }, async () => {
    log = await pair.run("a1", "cat init.log")
    return /quorumbeat join qb1.*/.exec(log)?.[0]
  })
  await pair.run("a2", join)
  for (const node of nodes) await pair.boot(node, "quorumbeat")
  await waitFor(
    { what: "both are members", ...patience },
    async () => (await members(pair)) === 2 || undefined,
  )
  await waitFor(
    { what: "Heartbeat serves", ...patience },
    () => pair.placement().includes("web") || undefined,
  )
  const apply = "quorumbeat import apply draft.toml"
  expect(await pair.run("a1", apply)).toContain("every node can run its services")
  await pair.stopHeartbeat("a1")
  await expect(pair.run("a1", `${apply} --yes`)).rejects.toThrow("because Heartbeat still runs on a2. ")
  await pair.stopHeartbeat("a2")
  pair.takeStarts()
  // The command fails if a later service cannot start.
  expect(await pair.run("a1", `${apply} --yes || true`)).toContain("app runs on a2")
}

async function members(pair: HeartbeatPair): Promise<number | undefined> {
  const answer = await fetchStatus(pair.machines.of("a1").path(defaultPaths.runtime)).catch(() => undefined)
  return answer?.status.ring?.members.length
}
