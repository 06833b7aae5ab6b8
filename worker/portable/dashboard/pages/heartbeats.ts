/** The links of this node, worst first, its paths to other sites and the witness, and the link controls. */
import { lineBadge } from "../diagram/lines.ts"
import { type Child, type Element, h, soft } from "../element.ts"
import type { Line, LinkRow, Overview } from "../overview.ts"
import { countText, milliseconds, percent } from "../words.ts"
import { badge, button, empty, field, heading, type Look, note, type Row, section, table } from "./parts.ts"

export function heartbeats(data: Overview, { canOperate }: { readonly canOperate: boolean }): Element {
  const { from, addresses, verdict } = data
  // The figures of an agent that hangs are those of its last status.
  const links = verdict.kind === "hangs" ? [] : linksOf(data)
  const troubled = links.filter((link) => rankOf(link) < ranks.length - 1).length
  const faults = [
    troubled > 0 && `${troubled} of ${countText(links.length, "link")} inside the site`,
    data.sites.length > 1 && data.paths.some(isFaulty) && "a path between sites",
    [...data.nodes, ...data.sites].some((each) => isFaulty(each.toWitness)) && "a path to the witness",
  ].filter(Boolean)
  const summary = faults.length === 0 ? "" : ` Not fully up: ${faults.join(", ")}.`
  return h(
    "div",
    { class: "heartbeats" },
    heading("Heartbeats", `As ${from} measures them, worst first.${summary}`),
    section("Inside the site", ...(links.length === 0 ? [noLinks(data)] : linkTables(links, troubled))),
    betweenSites(data),
    toWitness(data),
    canOperate && addresses.length > 1 ? section("Links", ...linkForms(data)) : undefined,
  )
}

const isFaulty = (line: Line | undefined): boolean => line?.state === "cut" || line?.state === "impaired"

function noLinks({ from, verdict }: Overview): Element {
  return verdict.kind === "hangs"
    ? empty("ask", "The agent's status is out of date.")
    : empty("node", `${from} has no links to other nodes of its site.`)
}

interface Link {
  readonly inbound: LinkRow
  readonly outbound: LinkRow | undefined
}

/** Worst first. */
const ranks: readonly (readonly [state: string, word: string, look: Look])[] = [
  ["down", "Down", "bad"],
  ["suspect", "Suspect", "warn"],
  ["unknown", "Unknown", "plain"],
  ["up", "Up", "good"],
]

function rankOf({ inbound, outbound }: Link): number {
  const found = [inbound, outbound].map((row) =>
    ranks.findIndex(([state]) => state === (row?.state ?? "unknown")),
  )
  return Math.max(Math.min(...found), 0)
}

/** Not sorted by round trip, which would reorder the rows with each update. */
function linksOf({ from, links }: Overview): readonly Link[] {
  const loss = ({ inbound, outbound }: Link): number =>
    Math.ceil(Math.max(inbound.lossPercent ?? 0, outbound?.lossPercent ?? 0))
  return links
    .filter(({ to }) => to === from)
    .map((inbound) => ({
      inbound,
      outbound: links.find(({ to, link }) => to === inbound.from && link === inbound.link),
    }))
    .toSorted((a, b) => rankOf(a) - rankOf(b) || loss(b) - loss(a))
}

/** Further links that are up are folded away. */
const openMax = 8

function linkTables(links: readonly Link[], troubled: number): readonly Child[] {
  const header = ["Node", "Round trip", "Received from it", "Sent to it", "Remark"]
  const rows = links.map(linkRow)
  const folded = rows.splice(Math.max(openMax, troubled))
  return [
    table("Links of this node", header, rows),
    folded.length === 0
      ? undefined
      : h(
          "details",
          { key: "more" },
          h("summary", null, `${folded.length} more, all up`),
          table("Further links of this node", header, folded),
        ),
    note("Links between two other nodes are not measured here. Open the dashboard on one of them."),
  ]
}

/** Without a round trip there are no samples, and the figures of a link that is down are old. */
const isMeasured = ({ state, rttMs }: LinkRow): boolean => state !== "down" && rttMs !== undefined

function linkRow({ inbound, outbound }: Link): Row {
  const { from, link, rttMs, reason } = inbound
  const hasRoundTrip = isMeasured(inbound) && outbound?.state !== "down"
  return {
    key: `${from} ${link}`,
    cells: [
      h("span", null, from, " ", soft(`link ${link}`)),
      hasRoundTrip ? milliseconds(rttMs) : soft("not measured"),
      direction(inbound),
      direction(outbound),
      reason,
    ],
  }
}

function direction(row: LinkRow | undefined): Element {
  const [, word, look] = ranks.find(([state]) => state === row?.state) ?? ["", "Unknown", "plain"]
  const figures =
    row?.jitterMs !== undefined && isMeasured(row)
      ? h("span", null, soft("jitter "), milliseconds(row.jitterMs), soft(" loss "), percent(row.lossPercent))
      : soft("jitter and loss not measured")
  return h("div", { class: "direction" }, badge(word, look), figures)
}

const lineOrder: readonly Line["state"][] = ["cut", "impaired", "unknown"]
const unmeasured: Line = { state: "unknown", label: "Not measured" }

function worstFirst<Each extends { readonly line: Line }>(all: readonly Each[]): readonly Each[] {
  const rank = ({ line }: Each): number =>
    lineOrder.includes(line.state) ? lineOrder.indexOf(line.state) : 3
  return all.toSorted((a, b) => rank(a) - rank(b))
}

function betweenSites({ from, sites, nodes, paths }: Overview): Child {
  const own = nodes.find(({ name }) => name === from)?.site
  const others = sites
    .filter(({ name }) => name !== own)
    .map(({ name }) => ({ name, line: paths.find(({ between }) => between.includes(name)) ?? unmeasured }))
  if (others.length === 0) return undefined
  const rows = worstFirst(others).map(({ name, line }) => {
    const peers = nodes.filter(({ site }) => site === name)
    const peer = peers.find(({ state }) => state === "up") ?? peers[0]
    const command = h("code", null, `quorumbeat ping ${peer?.name}`)
    return { key: name, cells: [name, lineBadge(line), line.below, command] }
  })
  return section(
    "Between sites",
    table("Other sites", ["Site", "State", "Last heartbeat", "Measure with"], rows),
    note("Round trip, jitter and loss between sites are not measured continuously."),
  )
}

function toWitness({ from, witness, sites, nodes }: Overview): Child {
  if (witness === undefined) return undefined
  const own = nodes.find(({ name }) => name === from)?.site
  const ends = [
    ...nodes.filter(({ site }) => site === own),
    ...sites.filter(({ name }) => name !== own).map((site) => ({ ...site, name: `site ${site.name}` })),
  ].map(({ name, toWitness: line = unmeasured }) => ({ name, line }))
  const rows = [...Map.groupBy(worstFirst(ends), ({ line }) => line.label)].map(([key, same]) => ({
    key,
    cells: [same.map(({ name }) => name).join(", "), lineBadge(same[0]?.line ?? unmeasured)],
  }))
  return section(
    "To the witness",
    table("Paths to the witness", ["From", "State"], rows),
    witness.state === "unreachable" ? note(witness.detail) : undefined,
    note("Round trip, jitter and loss to the witness are not measured continuously."),
  )
}

function removalQuestion(number: number, ends: readonly string[], links: Overview["links"]): string {
  const question = `Remove link ${number} (${ends.join(", ")})?`
  const cutOff = [...Map.groupBy(links, ({ from, to }) => [from, to].toSorted().join(" and "))]
    .filter(([, all]) => {
      const working = [...Map.groupBy(all, ({ link }) => link)].filter(([, both]) =>
        both.every(({ state }) => state === "up"),
      )
      return working.length === 1 && working[0]?.[0] === number
    })
    .map(([pair]) => pair)
  return cutOff.length === 0
    ? `${question} The nodes will no longer communicate over it.`
    : `${question} It is the only working link between ${cutOff.join(", ")}, so services may stop.`
}

function linkForms({ addresses, links: measured, checksum }: Overview): readonly Element[] {
  const count = addresses[0]?.links.length ?? 0
  const rows = Array.from({ length: count }, (_, index): Row => {
    const ends = addresses.map(({ node, links }) => `${node} ${links[index] ?? "-"}`)
    const codes = ends.map((end) => h("code", null, end))
    const remove = button({
      label: "Remove",
      about: `link ${index + 1}`,
      isDangerous: true,
      request: { method: "DELETE", path: `links/${index + 1}` },
      confirm: removalQuestion(index + 1, ends, measured),
      basis: checksum,
    })
    return {
      key: String(index),
      cells: [
        `Link ${index + 1}`,
        h("span", { class: "matchers" }, ...codes),
        count > 1 ? remove : undefined,
      ],
    }
  })
  const fields = addresses.map(({ node }) =>
    field(node, `Address of ${node}`, { required: true, autocomplete: "off", placeholder: "10.1.0.1" }),
  )
  return [
    table("Configured links", ["Link", "Addresses", "Actions"], rows),
    h(
      "form",
      {
        class: "form needs-script",
        "data-request": JSON.stringify({ method: "POST", path: "links" }),
        "aria-label": "Add a link",
      },
      ...fields,
      h("button", { type: "submit", class: "button" }, "Add link"),
    ),
  ]
}
