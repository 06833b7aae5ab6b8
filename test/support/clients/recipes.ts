/** The recipes of docs/how-to/set-up/clients.md, with the addresses of a lab that has two sites of two nodes. */
import { plainOfText } from "../../../node-agent/host/files/toml-file.ts"
import { assert } from "../../../protocol/assert.ts"
import type { Keys } from "../cluster/cluster-toml.ts"
import { blocksOf } from "../pages/pages.ts"

/** The page's nodes are .11 and .12 at each site, and the lab's machines are numbered through. */
const nodes: Readonly<Record<string, string>> = {
  "10.1.0.11": "10.98.1.1",
  "10.1.0.12": "10.98.1.2",
  "10.2.0.11": "10.98.2.3",
  "10.2.0.12": "10.98.2.4",
}

/** The only code block that contains `text`. Its networks 10.N.0.0/24 become 10.98.N.0/24. */
export function recipe(text: string): string {
  const [block, ...more] = blocksOf("docs/how-to/set-up/clients.md").filter((each) =>
    each.text.includes(text),
  )
  assert(block !== undefined && more.length === 0, `docs/how-to/set-up/clients.md has one block with ${text}`)
  return block.text.replaceAll(
    /\b10\.(\d)\.0\.(\d+)/g,
    (address, network, host) => nodes[address] ?? `10.98.${network}.${host}`,
  )
}

/** The keys, the first resource and the checks of the service in the block that contains `text`. */
export function serviceRecipe(text: string): {
  readonly keys: Keys
  readonly resource: Keys
  readonly checks: readonly Keys[]
} {
  const { service, check = [] } = plainOfText(recipe(text)) as {
    service: [{ name: string; resource: [Keys] }]
    check?: Keys[]
  }
  const [{ name: _, resource, ...keys }] = service
  return { keys, resource: resource[0], checks: check }
}
