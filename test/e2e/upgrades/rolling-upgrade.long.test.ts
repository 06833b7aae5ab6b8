import { describe } from "vitest"
import { describeRollingUpgrade } from "./rolling-upgrade.ts"

describe("[N1] [N2] [N3] the second release", () => describeRollingUpgrade("0.2.0"))
