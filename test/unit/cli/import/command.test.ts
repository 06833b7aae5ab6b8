import { existsSync, readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { expect, it, vi } from "vitest"
import { loadCommand } from "../../../../node-agent/cli/commands.ts"
import { loadConfigFile } from "../../../../node-agent/host/files/toml-file.ts"
import { instance } from "../../../support/migration/keepalived-files.ts"
import { temporaryDirectory } from "../../control/fixtures.ts"

const links = ["--link", "a=10.0.0.1", "--link", "b=10.0.0.2"]

function importing(text: string) {
  const folder = temporaryDirectory()
  const [input, draft] = [join(folder, "keepalived.conf"), join(folder, "draft.toml")]
  writeFileSync(input, text)
  const run = (...words: readonly string[]) =>
    outcomeOf("import", "keepalived", `a=${input}`, `b=${input}`, "-o", draft, ...words)
  return { draft, run }
}

async function outcomeOf(name: string, ...words: readonly string[]) {
  let stdout = ""
  const spies = [
    vi.spyOn(process.stdout, "write").mockImplementation((text) => {
      stdout += text
      return true
    }),
    vi.spyOn(process.stderr, "write").mockImplementation(() => true),
  ]
  const tool = await loadCommand(name)
  const outcome = await tool.run(words).then(
    (status) => ({ status, message: "" }),
    ({ status, message }) => ({ status, message }),
  )
  for (const spy of spies) spy.mockRestore()
  return { ...outcome, stdout }
}

it("asks for the addresses that the files do not give, and writes nothing", async () => {
  const { run, draft } = importing(instance())
  expect(await run()).toMatchObject({
    status: 2,
    message: expect.stringContaining("add --link a=ADDRESS --link b=ADDRESS"),
  })
  expect(existsSync(draft)).toBe(false)
})

it("writes a valid draft, and overwrites another file only with --force", async () => {
  const { run, draft } = importing(instance())
  const first = JSON.parse((await run(...links, "--json")).stdout)
  expect(first).toMatchObject({
    changed: true,
    draft,
    cluster: "main",
    questions: [expect.stringContaining("witness"), expect.stringContaining("3.61 s of silence")],
  })
  expect(Object.keys(first.ledger[0])).toEqual(["verdict", "file", "line", "setting", "reason"])
  expect(JSON.parse((await run(...links, "--json")).stdout).changed).toBe(false)
  const before = readFileSync(draft, "utf8")
  expect(await run(...links, "--cluster", "edge")).toMatchObject({
    status: 2,
    message: expect.stringContaining("--force"),
  })
  expect(readFileSync(draft, "utf8")).toBe(before)
  expect((await run(...links, "--cluster", "edge", "--force")).status).toBe(0)
  expect(loadConfigFile(draft)).toMatchObject({ kind: "ok", value: { name: "edge" } })
})

it("exits with 1 if a setting is refused", async () => {
  const { status, stdout } = await importing(instance("vrf red")).run(...links)
  expect(status).toBe(1)
  expect(stdout).toMatch(/^refused .*keepalived.conf:8 +vrrp_instance web: vrf -> .*INCOMPLETE/ms)
})

it("init takes no draft on a machine that lacks the node's address", async () => {
  const { run, draft } = importing(instance())
  await run("--link", "a=203.0.113.201", "--link", "b=203.0.113.202")
  const folder = temporaryDirectory()
  const files = [
    "--config",
    join(folder, "cluster.toml"),
    "--key",
    join(folder, "key"),
    "--state-dir",
    folder,
  ]
  expect(await outcomeOf("init", "--draft", draft, "--node", "a", ...files)).toMatchObject({
    status: 2,
    message: expect.stringContaining("node a has 203.0.113.201, but this machine does not"),
  })
})

const notifying = instance("notify /bin/tell")

it.each([
  [notifying, [], "watchdog", "--shared-data web=no"],
  [notifying, ["no"], "gate", "kills it after 20 s"],
  [notifying, ["web=yes", "no"], "watchdog", "must exit with 0"],
  [instance('notify_master "/bin/mount /srv"'), ["no"], "watchdog", "is a disk or a database"],
  [instance("notify_master /usr/sbin/dhcpd"), ["no"], "watchdog", "the gate cannot fence it"],
  ["vrrp_instance web {\nnotify /bin/tell\n}", ["no"], "watchdog", "no virtual IP"],
])("--shared-data, case %#", async (text, answers, proof, advice) => {
  const { run, draft } = importing(text)
  const { stdout } = await run(...links, ...answers.flatMap((each) => ["--shared-data", each]))
  expect(stdout).toMatch(new RegExp(`^to do: .*${advice}`, "m"))
  expect(readFileSync(draft, "utf8")).toContain(`\nproof = "${proof}"`)
  expect(readFileSync(draft, "utf8").includes("\nwatchdog = ")).toBe(proof === "watchdog")
})

it.each([
  ["maybe", "expected yes, no"],
  ["shop=no", "the services are web"],
  ["yes", "contradicts"],
])("refuses --shared-data no with --shared-data %s", async (answer, message) => {
  const outcome = await importing(notifying).run(...links, "--shared-data", "no", "--shared-data", answer)
  expect(outcome).toMatchObject({ status: 2, message: expect.stringContaining(message) })
})

it.each([
  ["pidof nginx || systemctl stop keepalived", "stops keepalived"],
  ["if ! pidof nginx; then /etc/init.d/keepalived stop; fi", "stops keepalived"],
  ["kill $(cat /run/keepalived.pid)", "stops keepalived"],
  ["killall -0 keepalived || exit 1", undefined],
  ["pidof nginx || { killall keepalived; exit 1; }", "stops keepalived"],
  ["# stop keepalived\n. /etc/keepalived/env\nlogger -t keepalived stop", undefined],
  [undefined, "was not found"],
])("a check script with %j: %s", async (script, doubt) => {
  const check = 'vrrp_script well {\nscript "/bin/sh /etc/keepalived/well.sh"\n}\n'
  const { run, draft } = importing(check + instance("track_script {\nwell\n}"))
  if (script !== undefined) writeFileSync(join(draft, "../well.sh"), script)
  const { stdout } = await run(...links)
  expect(/^to do: .*well\.sh (\w+ keepalived|was not found)/m.exec(stdout)?.[1]).toBe(doubt)
})

it.each([
  ['notify "/bin/x | y"', "looks like shell syntax"],
  ["track_script {\nmissing\n}", "keepalived ignores it too"],
  ["no_accept", "filter them"],
  ["dont_track_primary", "no carrier"],
  ["virtual_ipaddress {\n10.0.0.9 label eth0:1\n}", "label"],
])("%j is a thing to do", async (lines, advice) => {
  const { status, stdout } = await importing(instance(lines)).run(...links)
  expect(status).toBe(0)
  expect(stdout).toMatch(new RegExp(`^to do: review .*${advice}`, "m"))
})
