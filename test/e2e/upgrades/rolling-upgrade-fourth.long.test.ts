import { describe } from "vitest"
import { describeRollingUpgrade } from "./rolling-upgrade.ts"

describe("[N1] [N2] [N3] the release with protocol 5", () => describeRollingUpgrade("0.4.0"))
