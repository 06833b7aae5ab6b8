import { describe } from "vitest"
import { describeRollingUpgrade } from "./rolling-upgrade.ts"

describe("[N1] [N2] [N3] the previous release", () => describeRollingUpgrade("0.3.0"))
