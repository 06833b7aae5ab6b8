/** Steps the wall clock. Only for programs that run in a guest. */
import type { Native } from "../../node-agent/host/kernel/native.ts"

export function stepWallClock(native: Native, milliseconds: number): void {
  const wall = BigInt(Date.now() + milliseconds)
  const bytes = Buffer.alloc(16)
  bytes.writeBigInt64LE(wall / 1_000n, 0)
  bytes.writeBigInt64LE((wall % 1_000n) * 1_000_000n, 8)
  native.declare("clock_settime", "int", ["int", "bytes"])(0, bytes)
}
