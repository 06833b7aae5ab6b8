/** The options of `initdb` for a database that the cluster creates. Pure. */
import type { PostgresqlResource } from "../description.ts"

/** The operator's options come last, so they win. */
export function initdbOptions(config: Pick<PostgresqlResource, "data" | "initdbOptions">): readonly string[] {
  const { data, initdbOptions: own = [] } = config
  const has = (...names: readonly string[]): boolean => own.some((each) => names.includes(nameOf(each)))
  const isOtherEncoding = own.some((each) => /^--encoding=(?!utf-?8$)/i.test(each))
  return [
    `--pgdata=${data}`,
    "--data-checksums",
    "--auth-local=peer",
    "--auth-host=scram-sha-256",
    ...(has("encoding") ? [] : ["--encoding=UTF8"]),
    // Without this option the locale is C, which suits every encoding.
    ...(has("locale", "no-locale") || isOtherEncoding ? [] : ["--locale=C.UTF-8"]),
    ...own,
  ]
}

function nameOf(option: string): string {
  return option.slice(2).split("=")[0] ?? ""
}
