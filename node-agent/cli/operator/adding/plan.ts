/** Turns the options of `service add` into the tables of a service, and reads the resulting file. */

import { bounds } from "../../../../protocol/configuration/bounds.ts"
import type { CloneConfig, ClusterConfig, ServiceConfig } from "../../../../protocol/configuration/cluster.ts"
import { readEditedText } from "../../../host/files/toml-file.ts"
import { waitingFor } from "../../../host/kernel/waiting/progress.ts"
import { print, usageFailure } from "../../../host/output.ts"
import { unitNames } from "../../../resources/systemd/group.ts"
import { resolveAlias } from "../../../resources/systemd/systemctl.ts"
import type { NodeFindings } from "../../config/preview/preflight.ts"
import type { NewService } from "../../config/text/service-text.ts"
import { TomlEditor } from "../../config/text/toml-editor.ts"
import type { Mirror } from "../mirror/plan.ts"
import { addressResources } from "../services.ts"
import { cloneNameOf, cloneOf } from "./every-node.ts"
import type { AddOptions } from "./options.ts"

export interface Plan {
  readonly text: string
  readonly next: ClusterConfig
  readonly service: ServiceConfig
  /** Has the units, with `--every-node`. */
  readonly clone: CloneConfig | undefined
  /** With `--data`. */
  readonly mirror?: Mirror | undefined
}

export function readPlan(text: string, name: string): Plan {
  const read = readEditedText(text)
  if (read.kind === "error") throw usageFailure(withOptionNames(read.error, name, text))
  const service = read.value.services.find((each) => each.name === name)
  if (service === undefined) throw usageFailure(`${name} cannot be the name of a service`)
  return { text, next: read.value, service, clone: cloneOf(service, read.value) }
}

const optionOfKey: Readonly<Record<string, string>> = {
  address: "--ip",
  device: "--device",
  unit: "--unit",
  data: "--postgresql",
  paths: "--data",
  file: "--compose",
}

/** The operator has typed options, and has not seen the file. */
function withOptionNames(errors: string, name: string, text: string): string {
  const file = new TomlEditor(text)
  return errors.replaceAll(
    /service\[(\d+)\]\.resource\[\d+\]\.(\w+)/g,
    (path, index: string, key: string) => {
      const owner = file.get(["service", Number(index), "name"])
      return owner === name || owner === cloneNameOf(name) ? (optionOfKey[key] ?? path) : `service ${owner}`
    },
  )
}

/** The addresses come before the units, which may listen on them. A database always comes first. */
export function partsOf(
  name: string,
  { ip, device, unit, postgresql, ...asked }: AddOptions,
  active: ClusterConfig,
): NewService {
  const hasStack = asked.compose !== undefined
  if (hasStack && (unit.length + asked.data.length > 0 || postgresql !== undefined))
    throw usageFailure("--compose excludes --unit, --data and --postgresql")
  if (!hasStack && asked.engine !== undefined) throw usageFailure("--engine needs --compose")
  if (unit.length === 0 && !hasStack && asked["shared-data"] !== undefined)
    throw usageFailure("--shared-data needs --unit")
  if (unit.length === 0 && asked["accept-local-data"])
    throw usageFailure("--accept-local-data needs --unit, or only the name of a service")
  if (asked["every-node"] && (unit.length === 0 || ip.length === 0))
    throw usageFailure("--every-node needs --ip and --unit")
  if (
    asked["every-node"] &&
    (postgresql !== undefined || asked["shared-data"] === "yes" || unit.some((id) => id.endsWith(".mount")))
  )
    throw usageFailure(
      "--every-node runs the units on all nodes at once, without fencing, so it excludes --shared-data yes, mounts and --postgresql",
    )
  if (asked.data.length > 0 && (unit.length === 0 || asked["every-node"] || postgresql !== undefined))
    throw usageFailure("--data needs --unit, and excludes --every-node and --postgresql")
  for (const option of ["data-from", "size-mb", "nodes"] as const)
    if (asked.data.length === 0 && !hasStack && asked[option] !== undefined)
      throw usageFailure(`--${option} needs --data`)
  if (postgresql === undefined && asked.create) throw usageFailure("--create needs --postgresql")
  if (ip.length === 0 && device !== undefined) throw usageFailure("--device needs --ip")
  if (ip.length === 0 && postgresql !== undefined)
    throw usageFailure("--postgresql needs --ip, the address at which clients reach the primary")
  const units = unit.map((each, index) => ({
    kind: "systemd",
    name: unit.length === 1 ? "unit" : `unit-${index + 1}`,
    unit: each,
  }))
  const database =
    postgresql === undefined
      ? []
      : [{ kind: "postgresql", name: "data", data: postgresql.replace(/(?<=.)\/+$/, "") }]
  return {
    name,
    keys: postgresql === undefined ? {} : { replicas: true },
    resources: [...database, ...addressResources(ip, device, active), ...units],
  }
}

/** The configuration gets no alias, because disabling the unit removes that name. */
export async function fullNames(
  units: readonly string[],
  { services, clones = [] }: ClusterConfig,
): Promise<string[]> {
  const managed = [...services, ...clones].flatMap(({ resources }) => unitNames(resources))
  const names = new Set<string>()
  for (const unit of units) {
    const given = unitTypes.test(unit) ? unit : `${unit}.service`
    const name = await waitingFor(`systemd to show ${given}`, () => resolveAlias(given, managed))
    if (name !== given) print(`note: ${given} is an alias of ${name}`)
    names.add(name)
  }
  return [...names]
}

/** Other dots belong to the name, as in `php8.2-fpm`. */
const unitTypes = /\.(service|socket|target|mount|automount|swap|timer|path|slice|scope|device)$/

/** In ms. After its own timeout, systemd still has to kill the unit's processes. */
const killTime = 10_000

/** The cluster waits as long as systemd does on any node. An existing service keeps its timeouts. */
export function withTimeouts(
  parts: NewService,
  findings: readonly NodeFindings[],
  existing: CloneConfig | undefined,
): NewService {
  const found = findings.flatMap(({ answer }) => (answer.kind === "ok" ? answer.value : []))
  const resources = parts.resources.map((each) => {
    const kept = existing?.resources.find(({ name }) => name === each.name)
    const longest = (key: "slowStart" | "slowStop"): number | undefined => {
      const times = found.flatMap(({ [key]: slow }) =>
        slow && slow.resource === each.name ? [slow.time] : [],
      )
      if (times.length === 0) return undefined
      return Math.min(Math.ceil(Math.max(...times)) + killTime, bounds.resourceTimeout)
    }
    return {
      ...each,
      stop_timeout_ms: kept?.stopTimeout ?? longest("slowStop"),
      start_timeout_ms: kept?.startTimeout ?? longest("slowStart"),
    }
  })
  return { ...parts, resources }
}
