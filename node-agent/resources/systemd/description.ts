/** A systemd unit. */
import { type ConfigOf, describeKind } from "../../../protocol/configuration/kind.ts"
import { defaults } from "../../../protocol/configuration/profiles.ts"
import { required } from "../../../protocol/configuration/schema.ts"
import { storageByName } from "../../../protocol/configuration/storage.ts"
import { pattern } from "../../../protocol/configuration/values.ts"

export type SystemdResource = ConfigOf<typeof systemd>

/** The names of systemd.unit(5), with instances of templates, without aliases and paths. */
const systemdUnit = pattern(
  /^[A-Za-z0-9:_.\\@-]{1,200}\.(service|target|mount|socket|timer|path|slice|scope|swap|automount)$/,
  "a unit with its suffix, for example postgresql@15-main.service",
)

export const systemd = describeKind({
  keys: {
    unit: required("unit", systemdUnit, "Unit to start and stop. It must not be enabled in systemd."),
  },
  since: 2,
  endsWith: "node",
  mayBeCloned: true,
  providesFiles: true,
  needsFiles: true,
  monitorInterval: defaults.monitorInterval,
  checkTime: ({ monitorTimeout }) => monitorTimeout,
  replicas: undefined,
  identities: () => [],
  occupies: ({ unit }) => [unit],
  label: ({ unit }) => unit,
  software: ({ unit }) => ({
    programs: [],
    units: [unit, unit.replace(/\.(socket|timer|path)$/, ".service")],
  }),
  storage: ({ unit }) => storageByName(unit),
  dataDirectories: () => [],
  check: () => undefined,
  warnings: () => [],
})
