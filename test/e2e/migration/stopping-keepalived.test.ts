// The usual ways to stop keepalived fail a check, and leave the real one alone. The scripts have their own processes and /run.

import { writeFileSync } from "node:fs"
import { join } from "node:path"
import { expect, it, onTestFinished } from "vitest"
import { Machines } from "../../support/machines/machines.ts"
import { instance } from "../../support/migration/keepalived-files.ts"
import { temporaryDirectory } from "../../unit/control/fixtures.ts"

const stops = [
  "systemctl stop keepalived",
  "env -i /bin/systemctl --no-block stop keepalived.service",
  "systemctl disable --now keepalived",
  "/usr/sbin/service keepalived stop",
  "/usr/bin/killall keepalived",
  "killall -9 keepalived",
  "pkill keepalived",
  "pkill -f sbin/keepalive[d]",
  "kill $(pidof keepalived)",
  "kill -9 $(cat /var/run/keepalived.pid)",
  "ps -ef | awk '/sbin.keepalive[d]/ { print $2 }' | xargs kill",
  "runuser -u root -- setsid -w /bin/systemctl stop keepalived",
]
const harmless = [
  "killall -0 keepalived",
  "pkill -HUP keepalived",
  "systemctl is-active --quiet keepalived",
  "service keepalived start",
  "test $(ps -C keepalived --no-header | wc -l) = 1",
  "runuser -u nobody -- systemctl --version | grep ^systemd",
]

// The process of an init script is itself called keepalived, so the other scripts would count it and kill it.
const groups = [
  { name: "a script", stops, harmless },
  { name: "the init script", stops: ["/etc/init.d/keepalived stop"], harmless: ["sleep 1"] },
]

it.for(groups)("[CK13] $name stops only its own stand-in", ({ stops, harmless }) => {
  const cwd = temporaryDirectory()
  const scripts = [...stops.map((line) => `${line}; exit 0`), ...harmless].map((line, index) => {
    writeFileSync(join(cwd, `${index}.sh`), `#!/bin/sh\n${line}\n`, { mode: 0o755 })
    return join(cwd, `${index}.sh`)
  })
  writeFileSync(join(cwd, "conf"), instance())
  const course = `mount -t tmpfs -o noexec none /run
    keepalived -nP -f '${cwd}/conf' &
    until [ -s /run/vrrp.pid ]; do kill -0 $!; sleep 0.1; done
    "$@"; sleep 2; kill -0 $(cat /run/keepalived.pid) $(cat /run/vrrp.pid)
    test $(pgrep -cx keepalived) = 2 || { ps -e >&2; exit 1; }`
  const program = [process.execPath, join(import.meta.dirname, "../../support/migration/stopping-checks.ts")]
  const machines = new Machines({ names: ["a1"], folder: cwd, interfaces: () => [["10.0.0.1/24"]] })
  onTestFinished(() => machines.remove())
  const printed = machines.of("a1").run("timeout", "100", "sh", "-ec", course, "sh", ...program, ...scripts)
  const results: readonly string[] = JSON.parse(printed)
  expect([...stops, ...harmless].map((line, index) => [line, results[index]])).toEqual([
    ...stops.map((line) => [line, "it tried to stop keepalived"]),
    ...harmless.map((line) => [line, ""]),
  ])
})
