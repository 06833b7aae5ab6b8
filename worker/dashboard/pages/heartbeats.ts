/** One row for each direction of each link, and the controls for adding and removing links. */
import { type Element, h } from "../element.ts"
import type { Overview } from "../overview.ts"
import { milliseconds, percent } from "../words.ts"
import { button, section, stateBadge, table } from "./parts.ts"

export function heartbeats(
  { links, addresses }: Overview,
  { canOperate }: { readonly canOperate: boolean },
): Element {
  const rows = links.map(({ from, to, link, state, rttMs, jitterMs, lossPercent, reason }) => [
    `${from} \u2192 ${to}`,
    String(link),
    stateBadge(state),
    milliseconds(rttMs),
    milliseconds(jitterMs),
    percent(lossPercent),
    reason ?? "",
  ])
  return h(
    "div",
    null,
    section(
      "Heartbeats",
      links.length === 0
        ? h("p", null, "This node has no links to other nodes of its site.")
        : table("Heartbeats", ["Direction", "Link", "State", "Round trip", "Jitter", "Loss", "Remark"], rows),
    ),
    canOperate && addresses.length > 1 ? section("Links", ...linkForms(addresses)) : undefined,
  )
}

function linkForms(addresses: Overview["addresses"]): readonly Element[] {
  const count = addresses[0]?.links.length ?? 0
  const links = Array.from({ length: count }, (_, index) => {
    const pairs = addresses.map(({ node, links }) => `${node} ${links[index] ?? "-"}`)
    return h(
      "li",
      { key: index },
      h("h3", null, `Link ${index + 1}`),
      h("p", null, pairs.join(", ")),
      count === 1
        ? undefined
        : h(
            "p",
            { class: "actions" },
            button({
              label: "Remove",
              about: `link ${index + 1}`,
              request: { method: "DELETE", path: `links/${index + 1}` },
              confirm: `Remove link ${index + 1}? The nodes will no longer communicate over it.`,
            }),
          ),
    )
  })
  const fields = addresses.map(({ node }) =>
    h(
      "label",
      null,
      `Address of ${node} `,
      h("input", { name: node, required: true, autocomplete: "off", placeholder: "10.1.0.1", size: 24 }),
    ),
  )
  return [
    h("ul", { class: "cards" }, ...links),
    h(
      "form",
      {
        class: "needs-script",
        "data-request": JSON.stringify({ method: "POST", path: "links" }),
        "aria-label": "Add a link",
      },
      h("h3", null, "Add a link"),
      ...fields,
      h("button", { type: "submit" }, "Add"),
    ),
  ]
}
