/** The same self-fencing daemon as a resource of three kinds. Clients have the list of all nodes. */
import { join } from "node:path"
import type { Keys } from "../../support/cluster/cluster-toml.ts"
import { bootSystemd } from "../../support/machines/systemd.ts"
import { atEachNode } from "../clients/way.ts"
import { controlGroupVariable } from "../control-group.ts"
import type { Service } from "./service.ts"

const script = join(import.meta.dirname, "daemon.ts")

interface Launcher {
  readonly resource: Keys
  readonly boot?: string
}

/** `launch` gets the arguments for Node. */
function daemon(name: string, port: number, launch: (parameters: string) => Launcher): Service {
  const parameters = `${script} ${name} ${port}`
  const { resource, boot = "" } = launch(parameters)
  return {
    name,
    keys: () => ({ proof: "self-lease", self_lease_margin_ms: 100 }),
    resources: () => [{ name: "daemon", monitor_interval_ms: 2_000, ...resource }],
    boot: () => boot,
    ways: (_plan, machines) => atEachNode("echo", port, machines.nodes),
    process: parameters,
  }
}

export const commandDaemon = daemon("command", 7101, (parameters) => {
  const control = (...words: readonly string[]): readonly string[] => [
    ...["/sbin/start-stop-daemon", "--pidfile", "/run/command.pid", ...words],
  ]
  const background = ["--background", "--make-pidfile", "--startas", process.execPath]
  return {
    resource: {
      kind: "command",
      start: control("--start", "--oknodo", ...background, "--", ...parameters.split(" ")),
      stop: control("--stop", "--oknodo", "--retry", "TERM/2/KILL/10", "--remove-pidfile"),
      monitor: ["/bin/sh", "-c", `${control("--status").join(" ")} || exit 7`],
    },
  }
})

export const ocfDaemon = daemon("ocf", 7102, (parameters) => ({
  resource: {
    kind: "ocf",
    agent: "ocf:heartbeat:anything",
    parameters: { binfile: process.execPath, cmdline_options: parameters, pidfile: "/run/ocf.pid" },
  },
}))

export const systemdDaemon = daemon("systemd", 7103, (parameters) => ({
  resource: { kind: "systemd", unit: "daemon.service" },
  boot: bootSystemd(`\${${controlGroupVariable}:?}`, "daemon.service", [
    "EnvironmentFile=/run/quorumbeat/systemd.env",
    `ExecStart=${process.execPath} ${parameters}`,
  ]),
}))
