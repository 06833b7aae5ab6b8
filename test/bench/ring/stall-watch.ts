/**
 * Prints `stalled TIME MS` whenever it wakes up late. It is pinned to one CPU at the highest priority, so the cause is that this
 * CPU did not run, or was in the kernel. No agent can prevent that.
 */
const stallMin = 5
const never = new Int32Array(new SharedArrayBuffer(4))

for (;;) {
  const begin = performance.now()
  Atomics.wait(never, 0, 0, 1)
  const late = performance.now() - begin - 1
  if (late >= stallMin)
    process.stdout.write(
      `stalled ${new Date(performance.timeOrigin + begin).toISOString()} ${late.toFixed(1)}\n`,
    )
}
