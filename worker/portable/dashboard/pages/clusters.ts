/** All clusters of a witness, worst first, and the account's quota. */
import { type Condition, conditions } from "../../../../protocol/losses.ts"
import { classes, conditionLooks } from "../diagram/looks.ts"
import { type Child, type Element, h, soft } from "../element.ts"
import { icon } from "../icons.ts"
import { time } from "../time.ts"
import { agoText, durationText, sinceText } from "../words.ts"
import { badge, empty } from "./parts.ts"

/** A cluster in one line. It has no times that advance, so it stays the same while the cluster does. */
export interface ClusterDigest {
  readonly condition: Condition
  readonly reason: string
  readonly sites: readonly SiteDigest[]
  /** `2 of 3`. Undefined if it is not known. */
  readonly services?: string | undefined
  /** Who has the witness's vote. Undefined while it rests. */
  readonly vote?: string | undefined
  /** Only without contact. */
  readonly heardAt?: number | undefined
}

export interface SiteDigest {
  /** One letter for each node: `r` runs a service, `u` is up, `d` is down, `?` is unknown. */
  readonly nodes: string
  /** It has no contact with the site before it. */
  readonly isCutOff?: boolean | undefined
}

export interface ClusterRow {
  readonly name: string
  /** Missing until the cluster's object has first been asked. */
  readonly digest?: ClusterDigest | undefined
  /** When the digest was last known to be true. */
  readonly confirmedAt?: number | undefined
  /** The next confirmation is overdue. */
  readonly isOutdated: boolean
  /** Its share of the account's daily quota, in percent. */
  readonly share?: number | undefined
}

export interface Quota {
  readonly resetsAt: number
  readonly runsOutAt: number | undefined
  /** `expected`: by the reset, at the recent rate. */
  readonly limits: readonly (Readonly<Record<"used" | "expected" | "limit", number>> & {
    readonly name: string
  })[]
}

/** Some clusters. They are named only if they are few. */
interface Group {
  readonly count: number
  readonly names: readonly string[]
}

export interface ClusterList {
  /** One page of the list, which is sorted worst first. */
  readonly rows: readonly ClusterRow[]
  /** The number of clusters on earlier pages. */
  readonly skipped: number
  /** All clusters by condition, worst first. */
  readonly groups: readonly (Group & { readonly condition: Condition })[]
  /** All clusters that depend on the witness's vote. */
  readonly voting: Group
  /** Only on the free plan, and only for users who see all clusters. */
  readonly quota?: Quota | undefined
}

/** An outage that may be over still counts as one. Any other outdated state is unknown. */
function listedCondition({ digest, isOutdated }: ClusterRow): Condition {
  if (digest === undefined) return "unknown"
  return isOutdated && conditionLooks[digest.condition].look !== "bad" ? "unknown" : digest.condition
}

/** A cluster that has never run has nothing to lose. */
const order: readonly Condition[] = conditions
  .filter((condition) => condition !== "never-heard")
  .flatMap((condition) => (condition === "healthy" ? ["never-heard", condition] : [condition]))

function sorted(rows: readonly ClusterRow[]): readonly ClusterRow[] {
  const rank = (row: ClusterRow): number => order.indexOf(listedCondition(row))
  return rows.toSorted((a, b) => rank(a) - rank(b) || (a.name < b.name ? -1 : 1))
}

const rowsMax = 100
const namesMax = 2

function groupOf(rows: readonly ClusterRow[]): Group {
  return { count: rows.length, names: rows.length > namesMax ? [] : rows.map(({ name }) => name) }
}

/** The page with the cluster at position `from`, counted from 1. Beyond the end, the last page. */
export function clusterList(unsorted: readonly ClusterRow[], from = ""): ClusterList {
  const all = sorted(unsorted)
  const position = /^\d+$/.test(from) ? Math.min(Number(from), all.length) : 1
  const skipped = Math.floor(Math.max(position - 1, 0) / rowsMax) * rowsMax
  return {
    rows: all.slice(skipped, skipped + rowsMax),
    skipped,
    groups: order
      .map((condition) => ({
        condition,
        ...groupOf(all.filter((row) => listedCondition(row) === condition)),
      }))
      .filter(({ count }) => count > 0),
    voting: groupOf(all.filter(({ digest, isOutdated }) => digest?.vote !== undefined && !isOutdated)),
  }
}

/** The worst state, for the title of the tab. */
export function worstWord({ groups: [worst] }: ClusterList): string | undefined {
  return worst && conditionLooks[worst.condition].word
}

export function clusters(list: ClusterList, now: number): Element {
  const { rows, groups, voting } = list
  const total = groups.reduce((sum, { count }) => sum + count, 0)
  const none = ["Invite one with ", h("code", null, "quorumbeat witness invite")]
  return h(
    "div",
    null,
    groups[0] === undefined
      ? h("div", { class: "heading" }, h("h1", null, "All clusters"))
      : band(groups[0], total, voting),
    h(
      "section",
      { key: "clusters", class: "panel", "aria-label": "Clusters" },
      total > rows.length ? pager(list, total) : undefined,
      ...(rows.length === 0 ? [empty("never", "There are no clusters yet.", ...none)] : table(rows, now)),
    ),
    list.quota && quotaPanel(list.quota, voting, now),
  )
}

function pager({ rows, skipped, groups }: ClusterList, total: number): Element {
  const last = skipped + rows.length
  const link = (from: number, text: string, rel: string): Element =>
    h("a", { href: `?from=${from}`, rel }, text)
  const counts = groups.map(({ condition, count }) => `${conditionLooks[condition].word}: ${count}`)
  return h(
    "nav",
    { class: "bar", "aria-label": "Pages of the list" },
    h("h2", null, `${skipped + 1} to ${last} of ${total}`),
    skipped > 0 ? link(skipped + 1 - rowsMax, "Previous", "prev") : undefined,
    last < total ? link(last + 1, "Next", "next") : undefined,
    h("span", { class: "end soft" }, counts.join(" \u00b7 ")),
  )
}

const namesOf = ({ count, names }: Group): string =>
  count > names.length ? `${count} clusters` : names.join(" and ")

function band(worst: ClusterList["groups"][number], total: number, voting: Group): Element {
  const { condition } = worst
  const { word, look, symbol } = conditionLooks[condition]
  const names = worst.count === total && total > namesMax ? `all ${total} clusters` : namesOf(worst)
  const title = condition === "no-contact" ? `${word} with ${names}.` : `${word}: ${names}.`
  const depend = `${voting.count === 1 ? "One cluster depends" : `${voting.count} clusters depend`} on this witness's vote.`
  const why = [
    total > 1 ? `${total} clusters, worst first.` : "",
    voting.count > 0 ? "While a cluster depends on the vote, do not stop or move the witness." : "",
  ]
  return h(
    "section",
    { key: "verdict", class: `verdict ${look}`, "aria-label": "Verdict" },
    h("span", { class: "mark" }, icon(symbol)),
    h(
      "div",
      { role: "status" },
      h("h1", null, h("b", null, title), voting.count === 0 ? undefined : ` ${depend}`),
      h("p", { class: "why" }, why.join(" ").trim()),
    ),
  )
}

function table(rows: readonly ClusterRow[], now: number): readonly Element[] {
  const hasShares = rows.some(({ share }) => share !== undefined)
  const titles = [
    "Cluster",
    "State",
    "What is wrong",
    "Layout",
    "Nodes up",
    "Services up",
    "Witness's vote",
    "As of",
  ]
  const header = [...titles, ...(hasShares ? ["Quota (estimate)"] : [])].map((title) =>
    h("th", { scope: "col" }, title),
  )
  const key = Object.values(nodeLooks).flatMap(([symbol, look, meaning]) => [icon(symbol, look), meaning])
  return [
    h(
      "table",
      { class: "clusters" },
      h("thead", null, h("tr", null, ...header)),
      h("tbody", null, ...rows.map((each) => row(each, hasShares, now))),
    ),
    h("p", { class: "note mini hue-a", "aria-hidden": "true" }, ...key),
    h(
      "p",
      { class: "note" },
      "Changes appear as the witness learns of them. It confirms each state every few minutes.",
    ),
  ]
}

function row(cluster: ClusterRow, hasShares: boolean, now: number): Element {
  const { name, confirmedAt, isOutdated, share } = cluster
  const condition = listedCondition(cluster)
  const { word, look, symbol } = conditionLooks[condition]
  const digest = isOutdated ? undefined : cluster.digest
  const nodes = [...(digest?.sites ?? []).map((site) => site.nodes).join("")]
  const up = nodes.filter((node) => node === "r" || node === "u").length
  const cell = (title: string, content: Child): Element => h("td", { "data-name": title }, content)
  const asOf = confirmedAt === undefined ? soft("not yet") : agoText(confirmedAt, now)
  return h(
    "tr",
    {
      key: name,
      class: look === "bad" ? "bad" : undefined,
      "data-cluster": name,
      "data-condition": condition,
    },
    h("th", { scope: "row" }, h("a", { href: `${name}/` }, name)),
    h("td", null, badge(word, look, symbol)),
    h("td", { class: "whole reason" }, reasonOf(cluster, now) || undefined),
    h("td", { class: "whole" }, digest && layout(digest)),
    cell("Nodes up", nodes.every((node) => node === "?") ? soft("unknown") : `${up} of ${nodes.length}`),
    cell("Services up", digest?.services ?? soft("unknown")),
    cell("Vote", voteOf(digest)),
    cell("As of", isOutdated ? h("b", null, asOf) : asOf),
    hasShares ? cell("Quota", share === undefined ? soft("unknown") : shareOf(share)) : undefined,
  )
}

function reasonOf({ digest, isOutdated }: ClusterRow, now: number): string {
  if (digest === undefined) return "The witness has not checked it yet"
  if (isOutdated) return `Not confirmed. Last known: ${conditionLooks[digest.condition].word}`
  return digest.heardAt === undefined
    ? digest.reason
    : `Silent for ${sinceText(digest.heardAt, now)}. ${digest.reason}`
}

function voteOf(digest: ClusterDigest | undefined): Element {
  if (digest?.vote === undefined)
    return soft(
      digest === undefined ? "unknown" : digest.condition === "never-heard" ? "never asked" : "rests",
    )
  return h(
    "span",
    { class: "votes" },
    h("span", { class: "vote deciding hue-w" }, icon("tick"), `for ${digest.vote}`),
  )
}

const nodeLooks = {
  r: ["full", "runs", "runs a service"],
  u: ["empty", "", "up"],
  d: ["x", "down", "down"],
  "?": ["never", "", "unknown"],
} as const

function layout({ sites }: ClusterDigest): Element {
  const boxes = sites.flatMap(({ nodes, isCutOff }, index) => {
    const looks = [...nodes].map(
      (node) => nodeLooks[node === "r" || node === "u" || node === "d" ? node : "?"],
    )
    const box = classes(
      `hue-${"abc"[index % 3]}`,
      nodes.includes("r") && "active",
      /^\?+$/.test(nodes) && "unheard",
      nodes.length > 4 && "many",
    )
    return [
      index === 0 ? undefined : isCutOff === true ? icon("cross", "down") : icon("wire"),
      h("span", { class: box }, ...looks.map(([symbol, look]) => icon(symbol, look))),
    ]
  })
  return h("div", { class: "mini", "aria-hidden": "true" }, ...boxes)
}

const width = (percent: number): string => `${Math.min(100, percent).toFixed(1)}%`

function shareOf(percent: number): Element {
  const bar = (part: string, size: number): Element =>
    h("rect", { class: part, width: width(size), height: 8, rx: 3 })
  const meter = h(
    "svg",
    { class: "meter", height: 8, "aria-hidden": "true" },
    bar("whole", 100),
    bar("used", percent),
  )
  return h("div", { class: "share num" }, meter, `${percent.toFixed(1)} %`)
}

function quotaPanel({ limits, resetsAt, runsOutAt }: Quota, voting: Group, now: number): Element {
  const meters = limits.map(({ name, used, expected, limit }) => {
    const percent = (100 * used) / limit
    const ahead = (100 * expected) / limit
    const bar = (part: string, size: number): Element =>
      h("rect", { class: part, y: 1, width: width(size), height: 12, rx: 4 })
    const count = h(
      "span",
      { class: "soft num" },
      [used, limit].map((each) => each.toLocaleString("en")).join(" of "),
    )
    return h(
      "div",
      null,
      h("p", null, h("b", null, `${Math.round(percent)} %`), h("span", null, name), count),
      h(
        "svg",
        { class: "meter", height: 18, "aria-hidden": "true" },
        bar("whole", 100),
        bar("ahead", ahead),
        bar("used", percent),
      ),
      h("small", null, `${Math.round(ahead)} % by the reset, at the recent rate`),
    )
  })
  const outlook =
    runsOutAt === undefined
      ? badge("Estimated to last until the reset", "good")
      : badge(
          runsOutAt > now
            ? `Estimated to run out in ${durationText(runsOutAt - now)}`
            : "Estimated to be used up",
          "bad",
        )
  const loss = voting.count === 0 ? "" : `, which stops the services of ${namesOf(voting)}`
  return h(
    "section",
    { key: "quota", class: "panel", "aria-label": "Quota" },
    h(
      "div",
      { class: "bar" },
      h("h2", null, "Free plan today, all clusters together"),
      outlook,
      h(
        "span",
        { class: "end soft" },
        "Resets at ",
        time(resetsAt, "minute"),
        `, in ${durationText(resetsAt - now)}`,
      ),
    ),
    h("div", { class: "quotas" }, ...meters),
    h(
      "p",
      { class: "note" },
      `If the quota runs out, the witness cannot vote until the reset${loss}. `,
      "These figures are the witness's estimates. They leave out refused requests and the account's other Workers.",
    ),
  )
}
