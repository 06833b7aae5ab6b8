/**
 * Every command by its name. A command's module is loaded only when the command runs, which keeps the
 * real-time process small.
 */
import { type Command, unknownWord } from "./command-line/parse.ts"

const commands: Readonly<Record<string, () => Promise<Command>>> = {
  init: async () => (await import("./joining/init.ts")).init,
  invite: async () => (await import("./joining/invite.ts")).invite,
  discover: async () => (await import("./joining/discover.ts")).discover,
  join: async () => (await import("./joining/join.ts")).join,
  keygen: async () => (await import("./keygen.ts")).keygen,
  config: async () => (await import("./config/config.ts")).config,
  simulate: async () => (await import("./simulate.ts")).simulate,
  agent: async () => (await import("./agent.ts")).agent,
  status: async () => (await import("./status/status.ts")).status,
  dashboard: async () => (await import("./dashboard/dashboard.ts")).dashboard,
  check: async () => (await import("./check.ts")).check,
  explain: async () => (await import("./explain/explain.ts")).explain,
  report: async () => (await import("./report/report.ts")).report,
  history: async () => (await import("./history/history.ts")).history,
  service: async () => (await import("./operator/commands.ts")).service,
  node: async () => (await import("./operator/commands.ts")).node,
  link: async () => (await import("./operator/links.ts")).link,
  key: async () => (await import("./operator/keys.ts")).key,
  maintenance: async () => (await import("./operator/commands.ts")).maintenance,
  ticket: async () => (await import("./operator/commands.ts")).ticket,
  rehearse: async () => (await import("./rehearse/rehearse.ts")).rehearse,
  guard: async () => (await import("./guard.ts")).guard,
  fence: async () => (await import("./operator/commands.ts")).fence,
  witness: async () => (await import("./witness/witness.ts")).witness,
  qnetd: async () => (await import("./qnetd/qnetd.ts")).qnetd,
  alerts: async () => (await import("./alerts/alerts.ts")).alerts,
  ping: async () => (await import("./ping/ping.ts")).ping,
  doctor: async () => (await import("./doctor/doctor.ts")).doctor,
  blackbox: async () => (await import("./blackbox/blackbox.ts")).blackbox,
  version: async () => (await import("./version.ts")).version,
}

export function loadCommand(name: string): Promise<Command> {
  const load = Object.hasOwn(commands, name) ? commands[name] : undefined
  if (load === undefined) throw unknownWord("quorumbeat", "command", name, Object.keys(commands))
  return load()
}

export function loadCommands(): Promise<readonly (readonly [name: string, command: Command])[]> {
  return Promise.all(Object.entries(commands).map(async ([name, load]) => [name, await load()] as const))
}
