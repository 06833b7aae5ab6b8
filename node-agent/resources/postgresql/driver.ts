/** PostgreSQL, which always has replicas (SPEC C16, PG). */
import { broken } from "../../../protocol/assert.ts"
import type { Driver } from "../resource.ts"
import { checkPostgresql, networkOf } from "./check.ts"
import type { PostgresqlResource } from "./description.ts"
import { Instance } from "./instance.ts"
import { releaseRunning } from "./operations/operations.ts"
import { PostgresqlReplica } from "./replica.ts"

export const postgresqlDriver: Driver<PostgresqlResource> = {
  create: () => broken("PostgreSQL runs only with replicas (C16)"),
  replica: (config, context) => new PostgresqlReplica(config, context),
  checkMachine: checkPostgresql,
  leaveRunning(config, service, cluster) {
    const instance = new Instance({ config, network: networkOf(service, cluster), printed: () => undefined })
    return releaseRunning(instance).finally(() => instance.close())
  },
}
