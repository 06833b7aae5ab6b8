/**
 * Runs in a guest, and prints `ok NAME` or `FAIL NAME: REASON` for each check of the gate, then `done`. The first checks
 * use a gate without an agent, whose deadlines are known. The others use the packaged agent. All judge by packets.
 */
import assert from "node:assert/strict"
import { type ChildProcess, spawn } from "node:child_process"
import { once } from "node:events"
import { existsSync, writeFileSync } from "node:fs"
import { release } from "node:os"
import { createInterface } from "node:readline"
import { setTimeout as sleep } from "node:timers/promises"
import { generationOf } from "../../../node-agent/host/kernel/gate/tables.ts"
import { loadNative, wouldBlock } from "../../../node-agent/host/kernel/native.ts"
import { NetlinkSocket, netlinkNetfilter } from "../../../node-agent/host/kernel/netlink.ts"
import { profiles } from "../../../protocol/configuration/profiles.ts"
import { reasonOf } from "../../../protocol/result.ts"
import { stepWallClock } from "../wall-clock.ts"
import { container, createTraffic, node, publishedPort, shell, virtual } from "./traffic.ts"

const { lease } = profiles.industrial
/** CLOCK_MONOTONIC in ms, as in the answers of `gate-driver.ts`. */
const now = (): number => Number(process.hrtime.bigint()) / 1e6
const hour = 3_600_000
/** In ms: the second within which the agent notices a change, and one for the repair on an emulated CPU. */
const repairTime = 2_000

const published = `ip daddr ${virtual.ipv4} udp dport ${publishedPort} dnat to ${container}`
/** The operator's own rules. */
const firewall = `table ip firewall {
  chain prerouting { type nat hook prerouting priority -100; ${published}; }
  chain output { type nat hook output priority -100; ${published}; }
  chain postrouting { type nat hook postrouting priority 100; ip saddr ${container} snat to ${virtual.ipv4}; }
}
`

const loaded = await loadNative()
if (loaded.kind === "error") throw new Error(loaded.error)
const native = loaded.value
const sample = await createTraffic(native)

say(`system ${shell("uname -srm; nft --version; iptables-nft --version").replaceAll("\n", ", ")}`)
writeFileSync("/tmp/firewall", firewall)
shell("nft -f /tmp/firewall")
await check("doctor tests the gate before the first start", async () => {
  assert.match(shell("quorumbeat doctor --before-join --only gate || true"), /^pass +gate/)
})
await checkGateAlone()
await checkAgent()
if (existsSync("workerd"))
  await check("the witness starts", async () => {
    const witness = spawn("quorumbeat", ["witness", "serve", "--url", `https://${node}:8787`], {
      stdio: ["ignore", "pipe", "inherit"],
    })
    const [first] = await Promise.race([once(witness.stdout, "data"), once(witness, "exit")])
    assert.match(String(first), /^serving/)
  })
say("done")
process.exit(0)

async function checkGateAlone(): Promise<void> {
  const addresses = (verb: string): string =>
    shell(
      `ip address ${verb} ${virtual.ipv4}/24 dev eth0; ip address ${verb} ${virtual.ipv6}/64 dev eth0 nodad`,
    )
  addresses("add")
  await check("all packets pass without a gate", opens)
  const driver = spawn(process.execPath, ["gate-driver.mjs", "owned", virtual.ipv4, virtual.ipv6], {
    stdio: ["pipe", "pipe", "inherit"],
  })
  const lines = createInterface({ input: driver.stdout })[Symbol.asyncIterator]()
  const answer = async (): Promise<string> => String((await lines.next()).value)
  const ask = (line: string): Promise<string> => {
    driver.stdin.write(`${line}\n`)
    return answer()
  }
  const renew = async (how: "open" | "late"): Promise<number> =>
    Number((await ask(`${how} ${0.875 * lease}`)).split(" ").at(-1))
  const expires = async (step = 0): Promise<void> => {
    const deadline = await renew("open")
    await isOpen()
    if (step !== 0) stepWallClock(native, step)
    await staysClosed(deadline)
  }
  assert.match(await answer(), /"ready"/)
  await check("[G1] closed without a lease", staysClosed)
  await check("[G2] open with a lease, and closed from its end on", expires)
  await check("[G2] closed when the lease is given up", async () => {
    await renew("open")
    await isOpen()
    await ask("close")
    await staysClosed()
  })
  for (const delay of [lease / 4, lease])
    await check(`[G3] a renewal that is ${delay} ms late extends no lease`, async () => {
      const deadline = await renew("late")
      await sleep(delay)
      driver.kill("SIGCONT")
      assert.equal(await answer(), "sent")
      if (delay < lease) await isOpen()
      await staysClosed(deadline)
    })
  await check("[G3] steps of the wall clock extend no lease", async () => {
    for (const step of [-lease / 4, -lease, -hour, lease / 4, hour]) await expires(step)
  })
  for (const iptables of ["iptables-nft", "iptables-legacy"])
    await check(`[G1] NAT by ${iptables} is gated`, async () => {
      const dnat = `-d ${virtual.ipv4} -p udp --dport ${publishedPort} -j DNAT --to ${container}`
      const rules = [
        `PREROUTING ${dnat}`,
        `OUTPUT ${dnat}`,
        `POSTROUTING -s ${container} -j SNAT --to ${virtual.ipv4}`,
      ]
      shell("nft delete table ip firewall")
      try {
        for (const rule of rules) shell(`${iptables} -t nat -A ${rule}`)
        // The tracked flows expire, so that the new rules translate them.
        await sleep(31_000)
        await staysClosed()
        await expires()
        assert.match(shell(`${iptables}-save -c`), /\[[1-9]\d*:\d+\] -A PREROUTING/)
      } finally {
        shell(`${iptables} -t nat -F; nft -f /tmp/firewall`)
      }
    })
  addresses("delete")
  await ask("configure 10.9.0.51")
  save("/tmp/outdated")
  await ask("leave")
}

async function checkAgent(): Promise<void> {
  let agent = startAgent()
  const signal = (name: NodeJS.Signals): boolean => process.kill(-Number(agent.pid), name)
  const closesWhenFrozen = async (meanwhile?: () => void): Promise<void> => {
    await opens()
    signal("SIGSTOP")
    try {
      await staysClosed(now() + lease)
      assert(
        shell("ip address").includes(virtual.ipv4),
        "the address is gone, so this says nothing about the gate",
      )
      meanwhile?.()
      await staysClosed()
    } finally {
      signal("SIGCONT")
      await opens()
    }
  }
  await check("the agent opens its addresses, and is healthy", async () => {
    await opens()
    assert.match(shell("quorumbeat status --all"), /^gate +ready/m)
  })
  await check("an idle owner causes no transaction and no audit record", checkIdle)
  await check("[G2] closed after SIGSTOP", closesWhenFrozen)
  await check("[G3] open again within a lease after a step of the wall clock", async () => {
    for (const step of [-hour, hour]) {
      stepWallClock(native, step)
      await sleep(lease)
      await isOpen()
    }
  })
  await check("nft and iptables list the ruleset", async () => {
    save("/tmp/saved")
    JSON.parse(shell("nft -j list ruleset"))
    shell("iptables-nft-save")
  })
  const flushEach = (kind: string): string =>
    `nft list ruleset | awk '$1 == "table" { table = $2 " " $3 } table ~ /quorumbeat/ && $1 ~ /^(${kind})$/ { print "flush", $1, table, ($1 == "table" ? "" : $2) }' >/tmp/flush
     test -s /tmp/flush; ${load("/tmp/flush")}`
  const changes = {
    "a flush of the rules": flushEach("table"),
    "a flush of the sets": flushEach("set|map"),
    "a reload of the firewall": `nft 'flush ruleset; include "/tmp/firewall"'`,
    "loading a saved ruleset": load("/tmp/saved"),
    "loading a ruleset that was saved with other addresses": load("/tmp/outdated"),
  }
  for (const [name, command] of Object.entries(changes))
    await check(`[G5] open, and closed after SIGSTOP, after ${name}`, async () => {
      shell(command)
      await sleep(repairTime)
      await closesWhenFrozen()
    })
  await check("loading a saved ruleset opens nothing for a frozen agent", () =>
    closesWhenFrozen(() => shell(load("/tmp/saved"))),
  )
  await check("[G2] closed after SIGKILL", async () => {
    signal("SIGKILL")
    await staysClosed(now() + lease)
  })
  await check("a saved ruleset loads as at boot, and the agent starts on it", async () => {
    shell("nft flush ruleset; nft -f /tmp/saved; nft list table ip firewall")
    agent = startAgent()
    await closesWhenFrozen()
  })
}

function startAgent(): ChildProcess {
  return spawn("quorumbeat", ["agent"], { detached: true, stdio: ["ignore", "inherit", "inherit"] })
}

/** The command for a file that names a running agent's tables. From Linux 6.9 on, it must be rejected (SPEC G5). */
function load(file: string): string {
  const isOwned = release().localeCompare("6.9", "en", { numeric: true }) >= 0
  return isOwned ? `nft -f ${file} 2>&1 | grep -q "not permitted"` : `nft -f ${file}`
}

function save(file: string): void {
  shell(`{ echo "flush ruleset"; nft list ruleset; } >${file}`)
}

async function checkIdle(): Promise<void> {
  const [netlinkFamily, nonBlockingRaw, netlinkAudit] = [16, 0x803, 9]
  const audit = native.declare("socket", "int", ["int", "int", "int"])(
    netlinkFamily,
    nonBlockingRaw,
    netlinkAudit,
  )
  const logGroup = Buffer.from([netlinkFamily, 0, 0, 0, 0, 0, 0, 0, 1, 0, 0, 0])
  native.declare("bind", "int", ["int", "bytes", "unsigned"])(audit, logGroup, logGroup.length)
  const receive = native.declare("recv", "long", ["int", "bytes", "size", "int"], wouldBlock)
  const hasRecord = (): boolean => receive(audit, Buffer.alloc(1), 1, 0) > 0
  // The start of the service ends meanwhile. Joining the group has a record of its own.
  await sleep(5_000)
  while (hasRecord());
  const netfilter = new NetlinkSocket(native, netlinkNetfilter)
  const before = generationOf(netfilter)
  for (let count = 0; count < 40; count += 1) {
    await sleep(230)
    await isOpen()
  }
  assert.equal(generationOf(netfilter), before, "there was a transaction")
  assert(!hasRecord(), "there was an audit record")
  shell("nft add table ip control")
  await sleep(500)
  assert(hasRecord() && generationOf(netfilter) > before, "a real change goes unnoticed")
}

async function isOpen(): Promise<void> {
  const { dropped } = await sample()
  assert(dropped.length === 0, `dropped: ${dropped.join(", ")}`)
}

/** Waits until all packets have passed for a second. */
async function opens(): Promise<void> {
  const limit = now() + 60_000
  for (let inARow = 0; inARow < 4 && now() < limit; await sleep(250))
    inARow = (await sample()).dropped.length === 0 ? inARow + 1 : 0
  await isOpen()
}

/** No packet passes for a lease from the monotonic time `from` on. */
async function staysClosed(from: number = now()): Promise<void> {
  assert(Number.isFinite(from), "the deadline is unknown")
  while (now() < from) await sleep(from - now())
  do {
    const late = now() - from
    const { passed } = await sample()
    assert(passed.length === 0, `passed ${late.toFixed(0)} ms too late: ${passed.join(", ")}`)
    await sleep(40)
  } while (now() < from + lease)
}

async function check(name: string, run: () => Promise<void>): Promise<void> {
  try {
    await run()
    say(`ok ${name}`)
  } catch (cause) {
    say(`FAIL ${name}: ${reasonOf(cause).replace(/\s+/g, " ").slice(0, 600)}`)
  }
}

function say(text: string): void {
  process.stdout.write(`VM ${text}\n`)
}
