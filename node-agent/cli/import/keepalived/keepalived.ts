/** Makes a draft and its ledger from the `keepalived.conf` of each node. */
import { bounds } from "../../../../protocol/configuration/bounds.ts"
import { usageFailure } from "../../../host/output.ts"
import {
  type DraftService,
  type GivenLinks,
  type Imported,
  type LedgerEntry,
  Names,
  reviewsOf,
  withoutReview,
} from "../draft.ts"
import { type Tolerance, toleranceFor } from "../profile.ts"
import { Checks, requiring, withStopCheck } from "./checks.ts"
import { entriesOf, type Note, Notes } from "./ledger.ts"
import type { ReadFile } from "./lines.ts"
import { balancerCheck, balancerNotes, isBalanced, keepBalancer } from "./lvs.ts"
import { mailCommand } from "./mail.ts"
import {
  descendants,
  isTemplate,
  type NodeFile,
  type Role,
  readNodeFile,
  rolesOf,
  templateAdvice,
} from "./node-file.ts"
import { nodesOf } from "./nodes.ts"
import { matched, serviceOf } from "./services.ts"
import { named } from "./syntax.ts"

/** `paths` has the file of each node. */
export function importKeepalived(
  paths: ReadonlyMap<string, string>,
  links: GivenLinks,
  read: ReadFile,
): Imported {
  const general = new Notes()
  const files = [...paths].map(([node, path]) => readNodeFile(node, path, read, general))
  const statements = files.flatMap((file) => file.statements)
  const entries = files.flatMap((file) => file.entries)
  const routers = withinBounds(matched(files.flatMap((file) => rolesOf(file, general))), general)
  for (const each of statements.filter(isTemplate)) general.refuse(each, templateAdvice)
  if (routers.length === 0 && !general.all.some(isRefusal)) {
    const hints = entries
      .filter(({ verdict }) => verdict !== "kept")
      .map(({ file, line, setting, reason }) => `\n${file}:${line}: ${setting} ${reason}`)
    throw usageFailure(
      `${[...paths.values()].join(", ")}: found no vrrp_instance, so there is nothing to import${hints.join("")}`,
    )
  }
  const nodes = nodesOf([...paths.keys()], routers, links, general)
  const withoutFile = nodes.map(({ name }) => name).filter((name) => !paths.has(name))
  const names = new Names()
  const checks = new Checks()
  const balancer = balancerNotes(files, nodes)
  const services = routers
    .map((roles) => {
      const service = serviceOf(names.take(roles[0]?.name ?? ""), roles, withoutFile, checks)
      const hasBalancer = isBalanced(roles, files)
      const whole = hasBalancer ? requiring(service, checks.add("lvs-runs", balancerCheck)) : service
      const remarks = [
        ...entries,
        ...roles.flatMap(({ notes }) => notes.all),
        ...(hasBalancer ? balancer.all : []),
      ]
      return remarks.some(isRefusal) ? heldBack(whole, general) : whole
    })
    .map((service) => withStopCheck(service, checks))
  const addMail = mailCommand(files, general)
  const { profile, timings } = toleranceOf(routers, files, general)
  const allNotes = [general, balancer, ...routers.flat().map((role) => role.notes)]
  const notes = allNotes.flatMap(({ all }) => all)
  const questions = [
    ...questionsOn(files, withoutFile),
    ...allNotes.flatMap((each) => each.questions),
    ...differencesIn([...entries, ...entriesOf(statements, notes)]),
  ]
  return {
    draft: {
      cluster: undefined,
      profile,
      timings,
      nodes,
      checks: checks.tables,
      services,
      fences: [],
      questions: [...new Set(questions)],
    },
    ledger: ledgerOf(files, notes),
    commands: addMail === undefined ? [] : [addMail],
    stop: routers.some((roles) => isBalanced(roles, files)) ? keepBalancer : undefined,
  }
}

type Routers = readonly (readonly Role[])[]

function isRefusal({ verdict }: Pick<Note, "verdict">): boolean {
  return verdict === "refused"
}

function withinBounds(routers: Routers, notes: Notes): Routers {
  for (const { name, block, instances } of routers.slice(bounds.services).flat())
    for (const part of new Set([block, ...instances].flatMap(descendants)))
      if (part === block)
        notes.refuse(part, `a cluster has at most ${bounds.services} services; join instances in sync groups`)
      else notes.add(part, "lost", withoutReview(`${name} is not in the draft`))
  return routers.slice(0, bounds.services)
}

/** A service that lacks a check or a script must not start or move until the operator has looked at it. */
function heldBack(service: DraftService, notes: Notes): DraftService {
  notes.questions.push(
    `${service.name} lacks the refused settings, so it has mode = "manual", and neither starts nor fails over by itself. Add what is missing, or decide to do without it, and then delete the line with the mode.`,
  )
  return { ...service, keys: { ...service.keys, mode: "manual" } }
}

/** A cluster has one set of timings, so the most patient backup counts. */
function toleranceOf(routers: Routers, files: readonly NodeFile[], notes: Notes): Tolerance {
  const tolerance = toleranceFor(Math.max(0, ...routers.flat().map(({ masterDown }) => masterDown)))
  const lines = routers.flat().flatMap(({ instances }) => instances.flatMap(({ children }) => children))
  for (const line of [
    ...named(lines, "advert_int", "down_timer_adverts"),
    ...files.map(({ globals }) => globals.get("vrrp_down_timer_adverts")),
  ])
    notes.add(line, "changed", withoutReview(tolerance.reason))
  notes.questions.push(...tolerance.questions)
  return tolerance
}

/** Nodes may share a file, whose entries are listed once. */
function ledgerOf(files: readonly NodeFile[], notes: readonly Note[]): readonly LedgerEntry[] {
  const entries = files.flatMap((file) => [...file.entries, ...entriesOf(file.statements, notes)])
  const placeOf = ({ file, line }: { readonly file: string; readonly line: number }): string =>
    `${file}:${line}`
  const read = new Set([...entries, ...files.flatMap(({ lines }) => lines)].map(placeOf))
  const skipped = files
    .flatMap((file) => file.skipped)
    .filter((place) => !read.has(placeOf(place)))
    .map(
      (place): LedgerEntry => ({
        ...place,
        verdict: "lost",
        setting: "@",
        reason: "not needed: the line is for another host",
      }),
    )
  const unique = new Map(
    [...entries, ...skipped].map(({ verdict, file, line, setting, reason }) => {
      const entry = { verdict, file, line, setting, reason }
      return [JSON.stringify(entry), entry]
    }),
  )
  return [...Map.groupBy(unique.values(), ({ file }) => file).values()].flatMap((same) =>
    same.sort((a, b) => a.line - b.line),
  )
}

/** The settings that behave differently. `questionsOn` has the others. */
function differencesIn(ledger: readonly LedgerEntry[]): readonly string[] {
  const different = ledger.filter(
    ({ setting }) => !/^(virtual_server |static_(ipaddress|routes|rules))|: use_vmac$/.test(setting),
  )
  return reviewsOf(different)
}

function questionsOn(files: readonly NodeFile[], withoutFile: readonly string[]): readonly string[] {
  const statements = files.flatMap((file) => file.statements)
  const has = (...keywords: readonly string[]): boolean =>
    named(statements.flatMap(descendants), ...keywords).length > 0
  const ids = new Set(files.map(({ node }) => node.split(".")[0]))
  const strangers = [...new Set(files.flatMap(({ hosts }) => [...hosts]))].filter((host) => !ids.has(host))
  return [
    withoutFile.length > 0 &&
      `there is no file of ${withoutFile.join(", ")}, so it comes last in every service, with the same interfaces and scripts. Add NAME=FILE for it.`,
    strangers.length > 0 &&
      `the files have lines for @${strangers.join(", @")}. If that is one of the nodes, use it as the NAME of its file.`,
    has("static_ipaddress", "static_routes", "static_rules") &&
      "keepalived removes its static addresses, routes and rules when it stops. Move them to the network configuration first.",
    has("use_vmac") &&
      "the addresses will have the MAC address of their node. Neighbours must accept gratuitous ARP.",
  ].filter((question) => question !== false)
}
