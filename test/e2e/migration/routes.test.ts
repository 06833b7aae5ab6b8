// The commands for keepalived's virtual routes, on a machine that has routes of its own.
import { expect, it, onTestFinished } from "vitest"
import { importKeepalived } from "../../../node-agent/cli/import/keepalived/keepalived.ts"
import { shellWord } from "../../../protocol/printable.ts"
import { Machines } from "../../support/machines/machines.ts"
import { instance } from "../../support/migration/keepalived-files.ts"
import { temporaryDirectory } from "../../unit/control/fixtures.ts"

const machine = `ip -4 address flush dev eth0; ip address add 10.0.0.1/24 dev eth0
ip address add 10.0.0.57/24 dev eth0; ip route add default via 10.0.0.254`

it.each([
  ["10.0.0.0/24 dev eth0 src 10.0.0.57", true],
  ["default gw 10.0.0.253", true],
  ["0.0.0.0/0 via 10.0.0.254 dev eth0", true],
  ["src 10.0.0.57 to 10.2.0.0/16 via 10.0.0.253 table 7 metric 5", true],
  ["blackhole 10.1.0.0/16", false],
])("%s is added and removed, and the machine keeps its own routes", (route, isChecked) => {
  const text = instance(`virtual_routes {\n${route}\n}`)
  const { draft } = importKeepalived(new Map([["a1", "a1"]]), new Map([["a1", ["10.0.0.1"]]]), () => text)
  const resource = draft.services[0]?.resources.find(({ name }) => name === "route") ?? {}
  const [start, stop, monitor = "true"] = ["start", "stop", "monitor"].map((key) =>
    (resource[key] as string[] | undefined)?.map(shellWord).join(" "),
  )
  const look = `${monitor}; echo $? $(ip -4 route show table all | grep -vc 'table local')`
  const script = [
    machine,
    look,
    `${start} && ${start} || exit`,
    look,
    `${stop} && ${stop} || exit`,
    look,
  ].join("\n")
  const machines = new Machines({ names: ["a1"], folder: temporaryDirectory() })
  onTestFinished(() => machines.remove())
  const printed = machines.of("a1").run("sh", "-c", script)
  const absent = isChecked ? "7 2" : "0 2"
  expect(printed.trim().split("\n")).toEqual([absent, "0 3", absent])
})
