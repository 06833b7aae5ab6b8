/** What a stack must not have (SPEC CT6, CT7). Each sentence gives the reason and the remedy. */
import { resolve } from "node:path"
import type { Image } from "./engine.ts"
import type { Stack, StackService } from "./stack.ts"

/** The remedy for each key that is not supported. A tool that resolves `extends` does not print it. */
const unsupportedKeys: Readonly<Record<string, string>> = {
  extends: "this version of Compose does not show its result. Write the keys into the service",
  volumes_from: "the cluster cannot tell which volumes it brings. List them under volumes",
  cgroup_parent: "the agent finds containers by their default control groups. Remove it",
  provider: "the cluster cannot stop what a provider starts. Remove it",
}

/** `images` has those that are present, by name. */
export function refusalsOf(stack: Stack, images: ReadonlyMap<string, Image | undefined>): readonly string[] {
  const volumes = stack.volumes
    .filter(({ driver = "local", hasOptions }) => driver !== "local" || hasOptions)
    .map(({ name }) => volumeRefusal(name))
  const ofServices = stack.services.flatMap((service) =>
    serviceRefusals(service, images.get(service.image ?? "")).map((text) => `${service.name} ${text}`),
  )
  return [...ofServices, ...volumes]
}

export function volumeRefusal(name: string): string {
  return `the volume ${name} has a driver or driver options, so it cannot be mirrored. Use a plain volume or a bind mount`
}

function serviceRefusals({ image, mounts, keys }: StackService, found: Image | undefined): readonly string[] {
  const declared = (found?.volumes ?? []).map((path) => resolve("/", path))
  const anonymous = [
    ...mounts.filter(({ type, source }) => type === "volume" && source === "").map(({ target }) => target),
    ...declared.filter((path) => !mounts.some(({ target }) => target === path)),
  ]
  const unnamed =
    "has no image name, and a build on each node would give different images. Add the key image, and build it on one node"
  return [
    ...(image === undefined ? [unnamed] : []),
    ...anonymous.map(
      (path) =>
        `has an anonymous volume at ${path}${declared.includes(path) ? ", which its image declares" : ""}. Its data would be lost at each start. Mount a named volume or a tmpfs there, and copy any data that it has now`,
    ),
    ...mounts
      .filter(({ type }) => !["bind", "volume", "tmpfs"].includes(type))
      .map(({ type }) => `has a mount of type ${type}, which is not supported. Use a volume or a bind mount`),
    ...Object.entries(unsupportedKeys).flatMap(([key, remedy]) =>
      keys[key] === undefined ? [] : `has the key ${key}, but ${remedy}`,
    ),
  ]
}

/** The ways in which containers could act behind a closed gate. `drivers` has those of external networks. */
export function bypassesOf(
  stack: Stack,
  drivers: ReadonlyMap<string, string | undefined>,
): readonly string[] {
  const networks = stack.networks.flatMap(({ name, driver = drivers.get(name) ?? "bridge" }) =>
    driver === "bridge" ? [] : `the network ${name} has the driver ${driver}`,
  )
  const services = stack.services.flatMap(({ name, keys: { network_mode: mode = "bridge", privileged } }) => [
    ...(/^(bridge|default|none|service:.*)$/.test(mode) ? [] : [`${name} has network_mode ${mode}`]),
    ...(String(privileged) === "true" ? [`${name} is privileged`] : []),
  ])
  return [...services, ...networks].map(
    (fact) =>
      `${fact}, so the gate cannot fence it. Change that, or use a watchdog or a fence device (--shared-data yes)`,
  )
}
