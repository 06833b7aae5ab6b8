/** The files that `init`, `invite` and `service add` write while a cluster grows. */
import { newClusterText } from "../../node-agent/cli/config/text/cluster-text.ts"
import { withService } from "../../node-agent/cli/config/text/service-text.ts"
import { withTimingsForServices } from "../../node-agent/cli/config/text/timings-text.ts"
import { TomlEditor } from "../../node-agent/cli/config/text/toml-editor.ts"
import { type File, fileWithNode } from "../../node-agent/cli/joining/node-steps.ts"
import { readConfigText, sha256Hex } from "../../node-agent/host/files/toml-file.ts"
import type { NewNode } from "../../node-agent/host/joining/new-node.ts"
import type { ProfileName } from "../../protocol/configuration/cluster.ts"
import { accepted, key, resource } from "./config-builder.ts"
import { selfLease } from "./layouts.ts"

export function fileOf(text: string): File {
  return { text, active: accepted(readConfigText(text, sha256Hex)) }
}

/** It has a WAN address, so that another site can be added. */
export function newNode(id: number, site = "north"): NewNode {
  return { name: `n${id}`, site, links: [`10.0.0.${id}`], wan: `198.51.100.${id}`, publicKey: key(id) }
}

/** One node, with the service s1. */
export function initialised(profile: ProfileName, witness?: "witness"): File {
  const text = newClusterText({
    name: "plant-7",
    node: newNode(1),
    witness: witness && { url: "https://witness.example.net", publicKey: key(1000) },
    address: undefined,
    profile,
  })
  return withServices(fileOf(text), 1)
}

/** Invites nodes until the site has this many. */
export function invited(file: File, count: number, site = "north"): File {
  const { nodes } = file.active
  if (nodes.filter((node) => node.site === site).length >= count) return file
  return invited(fileOf(fileWithNode(file, newNode(nodes.length + 1, site), new Map())), count, site)
}

/** Adds services until the cluster has this many. */
export function withServices(file: File, count: number): File {
  const { services, version } = file.active
  if (services.length >= count) return file
  const name = `s${services.length + 1}`
  const text = withService(file.text, { name, keys: selfLease, resources: [resource(name)] }, version + 1)
  return withServices(fileOf(withTimingsForServices(text, file.active)), count)
}

/** As an operator would edit the file. */
export function withSettings({ text }: File, timings: Readonly<Record<string, number>>): File {
  const settings = Object.entries(timings)
  return fileOf(
    settings.reduce((file, [name, value]) => file.set(["timings", name], value), new TomlEditor(text)).text,
  )
}
