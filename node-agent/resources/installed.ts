/**
 * Finds what this machine lacks to run the configured resources: missing programs and interpreters, OCF
 * agents with other parameters or longer recommended time limits, and units that cannot be started, or that
 * systemd would start by itself.
 */

import { execFile } from "node:child_process"
import { never } from "../../protocol/assert.ts"
import type { CloneConfig, ResourceConfig } from "../../protocol/configuration/cluster.ts"
import { findInterface, interfaceOfNetwork } from "../host/kernel/interface.ts"
import { loadNative } from "../host/kernel/native.ts"
import type { CommandResource } from "./command/description.ts"
import { canRun, interpreterProblem } from "./interpreter.ts"
import type { IpResource } from "./ip/description.ts"
import type { KnownResource } from "./kinds.ts"
import { checkOcf } from "./ocf/check.ts"
import { checkPostgresql } from "./postgresql/check.ts"
import type { MachineCheck } from "./resource.ts"
import type { SystemdResource } from "./systemd/description.ts"
import { systemctl } from "./systemd/driver.ts"
import {
  checkedOfStarters,
  checkedProperties,
  checkUnit,
  readProperties,
  startersOf,
} from "./systemd/unit-properties.ts"

/** `resource` is one of the resources of `service`. */
export async function checkHere(resource: ResourceConfig, service: CloneConfig): Promise<MachineCheck> {
  const config = resource as KnownResource
  switch (config.kind) {
    case "command":
      return { problems: commandProblems(config), warnings: [] }
    case "ocf":
      return await checkOcf(config, service)
    case "systemd":
      return await unitCheck(config)
    case "postgresql":
      return checkPostgresql(config)
    case "ip":
      return { problems: await ipProblems(config), warnings: [] }
    default:
      return never(config)
  }
}

function commandProblems({ start, stop, monitor, replica = start }: CommandResource): readonly string[] {
  const programs = new Set([start[0], stop[0], monitor[0], replica[0]])
  return [...programs].flatMap((program = "") => {
    const problem = canRun(program) ? interpreterProblem(program) : `${program} cannot be run`
    return problem === undefined ? [] : [problem]
  })
}

async function unitCheck(config: SystemdResource): Promise<MachineCheck> {
  if (!canRun(systemctl)) return { problems: [`${systemctl} cannot be run`], warnings: [] }
  const properties = readProperties(await show(checkedProperties, [config.unit]))
  const starters = startersOf(properties)
  // `systemctl show` without a unit would describe systemd itself.
  const shown = starters.length === 0 ? "" : await show(checkedOfStarters, starters)
  return checkUnit(config, properties, shown.split("\n\n").map(readProperties))
}

/** An empty line separates the units. Returns an empty text if systemd does not answer. */
function show(properties: readonly string[], units: readonly string[]): Promise<string> {
  return new Promise((resolve) => {
    const parameters = ["show", `--property=${properties.join(",")}`, "--", ...units]
    execFile(systemctl, parameters, { timeout: 10_000 }, (cause, printed) =>
      resolve(cause === null ? printed : ""),
    )
  })
}

const nft = "/usr/sbin/nft"

async function ipProblems({ device, address, prefix }: IpResource): Promise<readonly string[]> {
  const gate = canRun(nft)
    ? []
    : [`${nft} cannot be run, so there is no gate on this machine; install nftables`]
  const library = await loadNative()
  if (library.kind === "error") return gate
  const isUnnamed = device === undefined
  const on = isUnnamed
    ? interfaceOfNetwork(library.value, { address, prefix })
    : findInterface(library.value, device)
  if (on !== undefined) return gate
  const problem = isUnnamed
    ? `no interface has an address of the network of ${address}/${prefix}`
    : `this machine has no interface ${device}`
  return [...gate, problem]
}
