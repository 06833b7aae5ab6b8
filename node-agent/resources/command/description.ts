/** A resource that is started, stopped and checked by the operator's own commands. */

import { softwareOf } from "../../../protocol/configuration/checks/software.ts"
import { type ConfigOf, describeKind } from "../../../protocol/configuration/kind.ts"
import { checkPointerKeys, pointerKeys } from "../../../protocol/configuration/pointer-keys.ts"
import { defaults } from "../../../protocol/configuration/profiles.ts"
import {
  has,
  optional,
  refuse,
  required,
  withDefault,
  withOmittedDefault,
} from "../../../protocol/configuration/schema.ts"
import { storageByName } from "../../../protocol/configuration/storage.ts"
import { argument, commandLine, truth, variables } from "../../../protocol/configuration/values.ts"

export type CommandResource = ConfigOf<typeof command>

export const command = describeKind({
  keys: {
    start: required(
      "start",
      commandLine,
      "Program that starts the resource and exits once it is running.",
    ).with({ isSecret: true }),
    stop: optional(
      "stop",
      commandLine,
      "Required, except in a pointer. Program that stops the resource.",
    ).with({ isSecret: true }),
    monitor: optional(
      "monitor",
      commandLine,
      "Program that checks the resource. Exit status 0: running; 7: not running; any other: failed. Required in a pointer and with `replica`.",
      "the agent remembers that it started the resource",
    ).with({ isSecret: true, optionalSince: 4 }),
    replica: optional(
      "replica",
      commandLine,
      "Required with `replicas = true`. Program that is called with a replica action and its arguments.",
    ).with({ isSecret: true, since: 3 }),
    notify: withOmittedDefault(
      "notify",
      truth,
      false,
      "The programs are [notify scripts](resources.md#notify-scripts), which are also called on a standby.",
    ).with({ since: 5, inClones: false }),
    fault: optional(
      "fault",
      commandLine,
      "With `notify = true`: program that is called when a required check fails or an interface is down.",
    ).with({ isSecret: true, since: 5, inClones: false }),
    shutdown: optional(
      "shutdown",
      commandLine,
      "With `notify = true`: program that is called when the agent exits, or the service is removed or replaced.",
    ).with({ isSecret: true, since: 5, inClones: false }),
    environment: withDefault(
      "environment",
      variables(argument),
      {},
      "Additional environment variables for these programs.",
    ).with({ isSecret: true }),
    ...pointerKeys,
  },
  since: 2,
  endsWith: "node",
  mayBeCloned: true,
  providesFiles: true,
  needsFiles: true,
  monitorInterval: defaults.monitorInterval,
  checkTime: ({ monitor, monitorTimeout }) => (monitor === undefined ? undefined : monitorTimeout),
  replicas: {
    isRequired: false,
    ownKeys: ["replica"],
    condition: { text: "with the key replica", holds: ({ table }) => has(table, "replica") },
    canBlockWrites: false,
    isSynchronous: () => true,
    offsetText: String,
    isDisk: () => false,
    otherSites: ({ name }) => ({
      kind: "conditional",
      condition: `the action wait-for of ${name} makes the primary wait for the nodes there as well`,
    }),
  },
  identities: () => [],
  occupies: ({ start }) => [start.join(" ")],
  label: ({ name, monitor }) => (monitor === undefined ? `${name} (not monitored)` : name),
  isUnmonitored: ({ monitor }) => monitor === undefined,
  software: ({ start, stop }) => softwareOf(start, stop),
  storage: ({ start: [program = ""] }) => storageByName(program.split("/").findLast(Boolean) ?? ""),
  dataDirectories: () => [],
  check({ table, pointer, notify }) {
    checkPointerKeys(table, pointer)
    for (const key of notify === true ? ["monitor"] : ["fault", "shutdown"])
      if (has(table, key))
        refuse(table, key, `found ${notify ? "with" : "without"} notify = true; remove this key [S43]`)
    if (pointer === false && !has(table, "stop"))
      refuse(table, "stop", `missing, expected ${commandLine.expected}`)
    if ((pointer === true || has(table, "replica")) && !has(table, "monitor"))
      refuse(table, "monitor", `missing, expected ${commandLine.expected}`)
    if (pointer === true && has(table, "stop"))
      refuse(table, "stop", "remove this key, because a pointer is never stopped [PT1]")
  },
  warnings({ name, environment }) {
    const names = agentVariables.filter((variable) => variable in environment).join(", ")
    if (names === "") return []
    return [`environment of ${name}: the agent sets ${names} itself and ignores the value given here`]
  },
})

/** Variables that the agent sets for each program of a resource. */
const agentVariables: readonly string[] = [
  "CLUSTER",
  "SITE",
  "NODE",
  "SERVICE",
  "LEASE_FILE",
  "RESOURCE",
  "EPOCH",
  "ACTION",
].map((name) => `QUORUMBEAT_${name}`)
