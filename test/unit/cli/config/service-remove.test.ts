import { expect, it } from "vitest"
import { refuseReferenced } from "../../../../node-agent/cli/operator/services.ts"
import { accepted, oneSite, parse, service } from "../../../support/config-builder.ts"

const config = accepted(
  parse({
    ...oneSite(),
    service: [
      service("db"),
      service("app", { after: ["db"], only_with: ["db"] }),
      service("backup", { anti_affinity: ["db"] }),
    ],
  }),
)

it("service remove names the services that refer to the service, and their keys", () => {
  expect(() => refuseReferenced(config, "db")).toThrow(
    "cannot remove service db: app refers to it in after, app refers to it in only_with, backup refers to it in anti_affinity.",
  )
  expect(() => refuseReferenced(config, "db")).toThrow("from a copy of /etc/quorumbeat/cluster.toml")
  expect(() => refuseReferenced(config, "app")).not.toThrow()
})
