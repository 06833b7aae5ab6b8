import { execSync } from "node:child_process"
import { mkdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs"
import { dirname, join } from "node:path"
import { expect, onTestFinished, test, vi } from "vitest"
import { type FirewallSearch, SavedFirewall } from "../../../node-agent/control/firewall/saved-firewall.ts"
import { watchFirewall } from "../../../node-agent/control/firewall/watch.ts"
import { savedGateRemedy } from "../../../node-agent/status/verdict/advice/saved-gate.ts"
import { temporaryDirectory } from "./fixtures.ts"

const table = (name: string) => `table ${name} { # progname node\n\tchain input {\n\t}\n}\n`
const gate = table("inet quorumbeat")
const main = "/etc/nftables.conf"
const dropIn = "/etc/systemd/system/nftables.service.d/own.conf"

function rootWith(files: Readonly<Record<string, string>>): string {
  const root = temporaryDirectory()
  for (const [path, text] of Object.entries(files)) {
    mkdirSync(dirname(join(root, path)), { recursive: true })
    writeFileSync(join(root, path), text)
  }
  return root
}

test.each<[string, Record<string, string>]>([
  ["/etc/sysconfig/nftables.conf", {}],
  ["/etc/nftables/rules/main.nft", {}],
  [
    "/etc/nft.d/b.nft",
    {
      [main]: 'include "/etc/nft.d/*.nft"',
      "/etc/nft.d/a.nft": `include "${main}"`,
      "/etc/nft.d/.c.nft": gate,
    },
  ],
  ["/etc/a#b", { [main]: 'flush ruleset; include "a#b" # include "c"', "/etc/c": gate }],
  [
    "/srv/my rules",
    { [dropIn]: '#ExecStart=nft -f /old\nExecStart=/sbin/nft \\\n -f "/srv/my rules"', "/old": gate },
  ],
  ["/srv/rules", { [dropIn]: `ExecReload=/sbin/nft 'flush ruleset; include "/srv/rules";'` }],
  ["/srv/part", { [dropIn]: `ExecStart=nft -I /srv --file=${main}`, [main]: 'include "part"' }],
])("[GN1] finds the gate in %s", async (file, others) => {
  const firewall = new SavedFirewall(rootWith({ ...others, [file]: gate }))
  expect(await firewall.search()).toMatchObject({ found: [{ file, isListing: true }], doubts: [] })
})

test.each([
  ["# table inet quorumbeat {", []],
  ['comment "; table inet quorumbeat {"', []],
  ["delete table inet quorumbeat-left", []],
  [table("inet quorumbeat-ports"), []],
  // The command would remove more than the gate from these.
  [`table inet quorumbeat { }\n${table("inet filter")}`, [{ isListing: false }]],
  [`table arp quorumbeat {\n }\n${table("inet filter")}`, [{ isListing: false }]],
  [`table arp quorumbeat {\n${table("inet filter")}`, [{ isListing: false }]],
])("[GN1] judges %j", async (text, found) => {
  expect(await new SavedFirewall(rootWith({ [main]: text })).search()).toMatchObject({ found })
})

test("[GN1] cannot tell if a file cannot be opened, or is named by a variable", async () => {
  const root = rootWith({ [dropIn]: "ExecStart=nft -f $RULES" })
  symlinkSync("nftables.conf", join(root, main))
  expect((await new SavedFirewall(root).search()).doubts.join()).toMatch(/ELOOP.*\$RULES/)
})

test("the command removes only the gate from a large file, and changes nothing if it cannot write", async () => {
  const own = `define blocked = { ${"192.0.2.1, ".repeat(100_000)} }\n${table("inet quorumbeat-ports")}`
  const text = `${own}${gate}${table("arp quorumbeat-starting")}${own}${table("inet quorumbeat-left")}`
  const root = rootWith({ [main]: `include "it's a link"`, "/target": text })
  const file = join(root, "etc/it's a link")
  symlinkSync("../target", file)
  const firewall = new SavedFirewall(root)
  expect((await firewall.search()).found).toMatchObject([{ isListing: true }])
  const command = savedGateRemedy({ file, isListing: true })
  expect(() => execSync(`trap '' XFSZ; ulimit -f 8; ${command}`, { stdio: "ignore" })).toThrow()
  expect(readFileSync(file, "utf8") === text).toBe(true)
  execSync(command)
  expect(readFileSync(join(root, "target"), "utf8") === own + own).toBe(true)
  expect((await firewall.search()).found).toEqual([])
})

test("[GN2] the watch reports its first result and each change, and an unreadable file clears nothing", async () => {
  vi.useFakeTimers()
  onTestFinished(() => void vi.useRealTimers())
  const clean: FirewallSearch = { files: 1, found: [], doubts: [] }
  const saved = { file: main, isListing: true }
  let result = clean
  const events: unknown[] = []
  watchFirewall((event) => events.push("saved" in event && event.saved), { search: async () => result })
  for (const [change, expected] of [
    [{}, [undefined]],
    [{ found: [saved] }, [saved]],
    [{ doubts: ["EIO"] }, []],
    [{}, [undefined]],
  ] as const) {
    result = { ...clean, ...change }
    await vi.advanceTimersByTimeAsync(60_000)
    expect(events.splice(0)).toEqual(expected)
  }
})
