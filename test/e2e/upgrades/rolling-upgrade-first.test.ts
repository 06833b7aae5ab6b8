import { describe } from "vitest"
import { describeRollingUpgrade } from "./rolling-upgrade.ts"

/** Version 0.1.0 refuses a ticket lease of less than three renewals. */
const slowRenewals = (toml: string) =>
  toml
    .replace(/^renewal_ms = .*$/m, "renewal_ms = 1400")
    .replace(/^voice_ttl_ms = .*$/m, "voice_ttl_ms = 4200")

describe("[N1] [N2] [N3] the first release", () => describeRollingUpgrade("0.1.0", slowRenewals))
