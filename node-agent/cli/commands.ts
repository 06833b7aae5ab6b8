/**
 * Every command by its name. A command's module is loaded only when the command runs, which keeps the
 * real-time process small.
 */
import { type Command, unknownWord } from "./command-line/parse.ts"

type Loaders = Readonly<Record<string, () => Promise<Command>>>

/** In the order of `--help` and the manual. */
const groups: Readonly<Record<string, Loaders>> = {
  "Every day": {
    status: async () => (await import("./status/status.ts")).status,
    service: async () => (await import("./operator/commands.ts")).service,
    node: async () => (await import("./operator/commands.ts")).node,
    maintenance: async () => (await import("./operator/commands.ts")).maintenance,
    history: async () => (await import("./history/history.ts")).history,
    explain: async () => (await import("./explain/explain.ts")).explain,
    doctor: async () => (await import("./doctor/doctor.ts")).doctor,
    dashboard: async () => (await import("./dashboard/dashboard.ts")).dashboard,
  },
  "Set up a cluster": {
    init: async () => (await import("./joining/init.ts")).init,
    invite: async () => (await import("./joining/invite.ts")).invite,
    join: async () => (await import("./joining/join.ts")).join,
    discover: async () => (await import("./joining/discover.ts")).discover,
    import: async () => (await import("./import/import.ts")).importCommand,
    witness: async () => (await import("./witness/witness.ts")).witness,
    alerts: async () => (await import("./alerts/alerts.ts")).alerts,
    watch: async () => (await import("./watch/watch.ts")).watch,
    qnetd: async () => (await import("./qnetd/qnetd.ts")).qnetd,
  },
  "Change or repair it": {
    config: async () => (await import("./config/config.ts")).config,
    link: async () => (await import("./operator/links.ts")).link,
    key: async () => (await import("./operator/keys.ts")).key,
    ticket: async () => (await import("./operator/commands.ts")).ticket,
    fence: async () => (await import("./operator/commands.ts")).fence,
    quorum: async () => (await import("./operator/quorum.ts")).quorum,
  },
  "Test and investigate": {
    rehearse: async () => (await import("./rehearse/rehearse.ts")).rehearse,
    simulate: async () => (await import("./simulate.ts")).simulate,
    ping: async () => (await import("./ping/ping.ts")).ping,
    report: async () => (await import("./report/report.ts")).report,
    blackbox: async () => (await import("./blackbox/blackbox.ts")).blackbox,
  },
  "For scripts and units": {
    agent: async () => (await import("./agent.ts")).agent,
    check: async () => (await import("./check.ts")).check,
    guard: async () => (await import("./guard.ts")).guard,
    holds: async () => (await import("./holds.ts")).holds,
    keygen: async () => (await import("./keygen.ts")).keygen,
    version: async () => (await import("./version.ts")).version,
  },
}

const commands: Loaders = Object.assign({}, ...Object.values(groups))

export function loadCommand(name: string): Promise<Command> {
  const load = Object.hasOwn(commands, name) ? commands[name] : undefined
  if (load === undefined) throw unknownWord("quorumbeat", "command", name, Object.keys(commands))
  return load()
}

type Loaded = readonly (readonly [name: string, command: Command])[]

export function loadCommands(loaders: Loaders = commands): Promise<Loaded> {
  return Promise.all(Object.entries(loaders).map(async ([name, load]) => [name, await load()] as const))
}

export interface Group {
  readonly title: string
  readonly commands: Loaded
}

export function loadGroups(): Promise<readonly Group[]> {
  return Promise.all(
    Object.entries(groups).map(async ([title, loaders]) => ({
      title,
      commands: await loadCommands(loaders),
    })),
  )
}
