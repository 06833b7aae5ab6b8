/** Writes CIBs for the nodes a, b and c, with one element on each line, and imports them. */

import type { BlockDevices } from "../../../node-agent/cli/import/block-devices.ts"
import type { GivenLinks } from "../../../node-agent/cli/import/draft.ts"
import { type Translation, translatePacemaker } from "../../../node-agent/cli/import/pacemaker/translate.ts"

type Pairs = Readonly<Record<string, string>>

const nodes = ["a", "b", "c"]

export const corosyncConf = `totem {\n  cluster_name: test\n}\nnodelist {\n${nodes
  .map((name, index) => `node {\nname: ${name}\nnodeid: ${index + 1}\nring0_addr: 192.0.2.${index + 1}\n}\n`)
  .join("")}}\n`

export function importPacemaker(
  cib: string,
  corosync = corosyncConf,
  links: GivenLinks = new Map(),
  machine?: BlockDevices,
): Translation {
  return translatePacemaker(
    { file: "corosync.conf", text: corosync },
    { file: "cib.xml", text: cib },
    links,
    machine,
  )
}

let ids = 0

/** Gets a unique id unless `attributes` has `id` or `id-ref`. */
export function element(tag: string, attributes: Pairs, ...children: readonly string[]): string {
  ids += 1
  const pairs = Object.entries("id-ref" in attributes ? attributes : { id: `e${ids}`, ...attributes }).map(
    ([name, value]) => ` ${name}="${value.replaceAll(/[<&"\n\r\t]/g, (each) => `&#${each.charCodeAt(0)};`)}"`,
  )
  return `<${tag}${pairs.join("")}${children.length === 0 ? "/>" : `>\n${children.join("")}</${tag}>`}\n`
}

function set(tag: string, pairs: Pairs): string {
  return element(tag, {}, ...Object.entries(pairs).map(([name, value]) => element("nvpair", { name, value })))
}

export const meta = (pairs: Pairs): string => set("meta_attributes", pairs)
export const parameters = (pairs: Pairs): string => set("instance_attributes", pairs)
export const operations = (...each: readonly Pairs[]): string =>
  `<operations>\n${each.map((op) => element("op", { interval: "0", ...op })).join("")}</operations>\n`

/** `agent` is `CLASS:TYPE` or `ocf:PROVIDER:TYPE`. */
export function primitive(id: string, agent: string, ...children: readonly string[]): string {
  const [standard = "", second = "", third] = agent.split(":")
  const rest = third === undefined ? { type: second } : { provider: second, type: third }
  return element("primitive", { id, class: standard, ...rest }, ...children)
}

export interface Sections {
  readonly schema?: string
  readonly properties?: Pairs
  readonly resources?: string | readonly string[]
  readonly constraints?: readonly string[]
  /** Further sections, each with its content. */
  readonly others?: Pairs
}

export function cibOf({
  schema = "3.7",
  properties,
  resources = "",
  constraints = [],
  others,
}: Sections): string {
  const sections = Object.entries({
    crm_config: set("cluster_property_set", properties ?? { "stonith-enabled": "false" }),
    nodes: nodes.map((uname, index) => element("node", { id: `${index + 1}`, uname })).join(""),
    resources: [resources].flat().join(""),
    constraints: constraints.join(""),
    ...others,
  }).map(([tag, content]) => `<${tag}>\n${content}</${tag}>\n`)
  const head = `<cib validate-with="pacemaker-${schema}" admin_epoch="0" epoch="1" num_updates="0">`
  return `${head}\n<configuration>\n${sections.join("")}</configuration>\n<status/>\n</cib>\n`
}
