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
} from "../draft.ts"
import { entriesOf, type Note, Notes } from "./ledger.ts"
import type { ReadFile } from "./lines.ts"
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
import { Checks, matched, serviceOf } from "./services.ts"
import { named } from "./syntax.ts"

/** `paths` has the file of each node. */
export function importKeepalived(
  paths: ReadonlyMap<string, string>,
  links: GivenLinks,
  read: ReadFile,
): Imported {
  const files = [...paths].map(([node, path]) => readNodeFile(node, path, read))
  const statements = files.flatMap((file) => file.statements)
  const routers = matched(files.flatMap(rolesOf))
  const general = new Notes()
  for (const each of statements.filter(isTemplate)) general.refuse(each, templateAdvice)
  if (routers.length === 0 && general.all.length === 0)
    throw usageFailure(
      `${[...paths.values()].join(", ")}: found no vrrp_instance, so there is nothing to import`,
    )
  const nodes = nodesOf([...paths.keys()], routers, links, general)
  const withoutFile = nodes.map(({ name }) => name).filter((name) => !paths.has(name))
  const names = new Names()
  const checks = new Checks()
  const services: DraftService[] = []
  const [accepted, refused]: [Role[], Role[]] = [[], []]
  for (const roles of routers) {
    const service = serviceOf(names.take(roles[0]?.name ?? ""), roles, withoutFile, checks)
    if (services.length === bounds.services || checks.usedBy([...services, service]).length > bounds.checks)
      for (const { block, notes } of roles)
        notes.refuse(
          block,
          `a cluster has at most ${bounds.services} services and ${bounds.checks} checks; join instances in sync groups`,
        )
    const isRefused = roles.some(({ notes }) => notes.all.some(({ verdict }) => verdict === "refused"))
    ;(isRefused ? refused : accepted).push(...roles)
    if (!isRefused) services.push(service)
  }
  const notes = [...general.all, ...accepted.flatMap((role) => role.notes.all)]
  const omitted = notesOfRefused(refused, notes)
  const ledger = ledgerOf(files, [...notes, ...omitted])
  const questions = [
    ...questionsOn(files, withoutFile, refused),
    ...accepted.flatMap((role) => role.notes.questions),
    ...differencesIn(
      [...files.flatMap(({ entries }) => entries), ...entriesOf(statements, [...notes, ...omitted])],
      omitted,
    ),
  ]
  return {
    draft: {
      cluster: undefined,
      nodes,
      checks: checks.usedBy(services),
      services,
      fences: [],
      questions: [...new Set(questions)],
    },
    ledger,
  }
}

/** Nothing of a refused service is kept, unless another service uses it too. */
function notesOfRefused(roles: readonly Role[], others: readonly Note[]): readonly Note[] {
  const refusals = roles.flatMap(({ notes }) => notes.all.filter(({ verdict }) => verdict === "refused"))
  const judged = new Set([...others, ...refusals].map(({ statement }) => statement))
  const rest = roles.flatMap(({ name, block, instances, notes }) =>
    [...notes.all.map(({ statement }) => statement), ...[block, ...instances].flatMap(descendants)]
      .filter((statement) => !judged.has(statement))
      .map((statement): Note => ({ statement, verdict: "lost", reason: `${name} is not in the draft` })),
  )
  return [...refusals, ...rest]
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
function differencesIn(ledger: readonly LedgerEntry[], omitted: readonly Note[]): readonly string[] {
  const ofRefused = new Set(omitted.map(({ reason }) => reason))
  const different = ledger.filter(
    ({ setting, reason }) =>
      !ofRefused.has(reason) &&
      !/^(virtual_server |static_(ipaddress|routes|rules))|: use_vmac$/.test(setting),
  )
  return reviewsOf(different)
}

function questionsOn(
  files: readonly NodeFile[],
  withoutFile: readonly string[],
  refused: readonly Role[],
): readonly string[] {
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
    has("virtual_server") &&
      "virtual_server is not imported. Keep it in keepalived: at the cut-over, remove the VRRP blocks and reload keepalived instead of stopping it.",
    has("static_ipaddress", "static_routes", "static_rules") &&
      "keepalived removes its static addresses, routes and rules when it stops. Move them to the network configuration first.",
    has("use_vmac") &&
      "the addresses will have the MAC address of their node. Neighbours must accept gratuitous ARP.",
    refused.length > 0 &&
      `the draft lacks ${[...new Set(refused.map(({ name }) => name))].join(", ")}. Change what is refused in a copy of the files and import again, or leave it to keepalived.`,
  ].filter((question) => question !== false)
}
