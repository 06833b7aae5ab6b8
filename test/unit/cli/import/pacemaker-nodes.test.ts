import { expect, it } from "vitest"
import { cibOf, importPacemaker } from "../../../support/migration/cib.ts"
import { ip } from "../../../support/migration/cib-cases.ts"

const nodelist = ["3", "2", "1"].map((host) => `node {\nring0_addr: 192.0.2.${host}\n}\n`).join("")
const corosync = `totem {\nversion: 2\n}\nnodelist {\n${nodelist}}\n`

it.each([0xc0_00_02_00, 0x40_00_02_00])(
  "nodes without names are found by the ids from %i, and tie by name",
  (base) => {
    const cib = cibOf({ resources: ip }).replaceAll(
      /<node id="(\d)"/g,
      (_, id) => `<node id="${base + Number(id)}"`,
    )
    const { nodes, services } = importPacemaker(cib, corosync).draft
    expect(nodes.map(({ name, links }) => `${name} ${links}`)).toEqual([
      "c 192.0.2.3:5415",
      "b 192.0.2.2:5415",
      "a 192.0.2.1:5415",
    ])
    expect(services[0]?.keys.nodes).toEqual(["a", "b", "c"])
  },
)
