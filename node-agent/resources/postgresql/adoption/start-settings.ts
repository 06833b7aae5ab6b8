/** Derives a start's settings from the server's files, and prepares the machine for it (SPEC PG10). */

import { constants, existsSync, readFileSync, writeFileSync } from "node:fs"
import { isIPv6 } from "node:net"
import { join } from "node:path"
import { attempt } from "../../../../protocol/result.ts"
import { hasAddress } from "../../../host/kernel/machine-addresses.ts"
import { canAccess } from "../../../host/kernel/optional-files.ts"
import type { Instance } from "../instance.ts"
import { editOwned } from "../owner.ts"
import { consulted, type Settings, startSettings } from "../settings.ts"
import { entriesOf, unheard } from "./listening.ts"
import { settingsInFiles } from "./server-settings.ts"
import { setUntilRestart } from "./until-restart.ts"

/**
 * Release 0.2.0 made every server listen on all addresses, and clients may rely on that. So only data with
 * this file gets the operator's `listen_addresses`. Base backups and rewinds copy the file.
 */
const listenMark = "quorumbeat.own-listen-addresses"
const listenMarkText = "Without this file, Quorumbeat starts the server with listen_addresses = '*'.\n"

/** Call this before the agent first writes its settings. */
export function keepListenAddresses(instance: Instance): void {
  if (!instance.isManaged) editOwned(instance.owner, join(instance.data, listenMark), () => listenMarkText)
}

/** What the agent sets at the next start. `own` has at least the `consulted` settings. */
export function nextSettings(instance: Instance, own: Settings): Settings {
  const { config, network } = instance.options
  const listensEverywhere = instance.isManaged && !existsSync(join(instance.data, listenMark))
  const configured = { ...(listensEverywhere ? { listen_addresses: "*" } : {}), ...config.settings }
  return startSettings(configured, own, network.needs())
}

/** What the agent would set at a start now. Changes nothing. */
export async function nextStart(instance: Instance): Promise<Settings> {
  return nextSettings(instance, await settingsInFiles(instance, consulted))
}

/** Returns the settings for a start, once the server can bind its addresses. */
export async function prepareStart(instance: Instance): Promise<Settings> {
  setUntilRestart(instance, {})
  const own = instance.readAhead.take() ?? (await settingsInFiles(instance, consulted))
  const settings = nextSettings(instance, own)
  for (const name of kernelSettingsFor(instance, { ...own, ...settings })) {
    const reason = attempt(() => writeFileSync(pathOf(name), "1"))
    if (reason !== undefined)
      throw new Error(`the server cannot listen on a virtual IP; set ${name} = 1 (${reason})`)
    instance.options.printed(`set ${name} = 1, so that a standby can listen on a virtual IP`)
  }
  return settings
}

/**
 * The kernel settings that are off and must be on. PostgreSQL binds its addresses only at its start, when
 * the virtual IP is on another node, and it cannot use `IP_FREEBIND`.
 */
export function kernelSettingsFor(
  instance: Instance,
  { listen_addresses: list = "" }: Settings,
): readonly string[] {
  const { addresses } = instance.options.network.needs()
  const absent = addresses.filter((address) => !["0.0.0.0", "::"].includes(address) && !hasAddress(address))
  const wildcards = entriesOf(list).filter((entry) => ["*", "0.0.0.0", "::"].includes(entry))
  const named = unheard(wildcards.join(), absent).filter((address) => unheard(list, [address]).length === 0)
  const names = named.map((address) => `net.${isIPv6(address) ? "ipv6" : "ipv4"}.ip_nonlocal_bind`)
  return [...new Set(names)].filter((name) => readFileSync(pathOf(name), "latin1").trim() === "0")
}

/** It is not, for example, in a container. */
export function isWritable(kernelSetting: string): boolean {
  return canAccess(pathOf(kernelSetting), constants.W_OK)
}

function pathOf(kernelSetting: string): string {
  return `/proc/sys/${kernelSetting.replaceAll(".", "/")}`
}
