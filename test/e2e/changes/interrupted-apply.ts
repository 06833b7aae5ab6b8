/** `quorumbeat config apply` in a lab whose service stops only when the test lets it. */
import { type ChildProcess, spawn } from "node:child_process"
import { once } from "node:events"
import { existsSync, readFileSync, rmSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { onTestFinished } from "vitest"
import type { Agent } from "../../support/cluster/agent.ts"
import type { ClusterLayout } from "../../support/cluster/layout.ts"
import { waitFor } from "../../support/cluster/waiting.ts"
import { type Lab, timeout } from "../lab.ts"

/** Gives the service a resource whose stop lasts while the file `brake` exists. */
export function withBrake(toml: string, { directory }: ClusterLayout): string {
  const sh = (script: string) => JSON.stringify(["/bin/sh", "-c", `cd ${directory}; ${script}`])
  return `${toml}
[[service.resource]]
kind = "command"
name = "brake"
start = ${sh(": >on-$QUORUMBEAT_NODE # edit 1")}
stop = ${sh("while [ -e brake ]; do : >braking; sleep 0.1; done; rm -f on-$QUORUMBEAT_NODE")}
monitor = ${sh("[ -e on-$QUORUMBEAT_NODE ] || exit 7")}
stop_timeout_ms = 300000
`
}

export interface Applying {
  readonly command: ChildProcess
  /** Resolves with the exit status, or with the signal that ended the command. */
  readonly ended: Promise<number | string>
  /** The version of the file. */
  readonly version: number
  /** Lets the stop end. */
  readonly release: () => void
  /** Runs the same command again, and resolves with its output. */
  readonly repeat: (at: Agent) => Promise<string>
}

/** Applies a change of the service with the current program. Resolves while the service is stopping. */
export async function beginApply(lab: Lab, at: Agent): Promise<Applying> {
  const { directory, configFile } = lab.cluster.layout
  const [file, brake, braking] = [
    join(directory, "next.toml"),
    join(directory, "brake"),
    join(directory, "braking"),
  ]
  const version = (await lab.presentStatusOf(at)).configuration.version + 1
  const text = readFileSync(configFile, "utf8").replace(/^version = \d+/m, `version = ${version}`)
  writeFileSync(file, text.replace(/# edit \d+/, `# edit ${version}`))
  rmSync(braking, { force: true })
  writeFileSync(brake, "")
  const release = () => rmSync(brake, { force: true })
  const words = ({ node }: Agent) => [
    "config",
    "apply",
    file,
    "--yes",
    "--runtime-dir",
    node.runtimeDirectory,
  ]
  const command = spawn(process.execPath, [lab.program, ...words(at)], {
    stdio: ["ignore", "pipe", "ignore"],
  })
  const ended = once(command, "exit").then(([status, signal]) => status ?? signal)
  onTestFinished(() => {
    release()
    command.kill("SIGKILL")
  })
  await waitFor({ what: "the stop", limit: timeout }, () => existsSync(braking) || undefined)
  return { command, ended, version, release, repeat: (agent) => lab.cluster.quorumbeat(...words(agent)) }
}

/** Until the service runs, as this agent sees it with this version. */
export async function runsAt(lab: Lab, agent: Agent, version: number): Promise<void> {
  await lab.statusWhen(agent, `the service at version ${version}`, ({ configuration, services }) => {
    return configuration.version === version && services[0]?.state === "running"
  })
}
