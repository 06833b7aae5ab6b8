/** Waits for work on which no vote or page may depend. After `timeoutMs` it continues in the background. */
export async function waitAtMost(timeoutMs: number, work: Promise<unknown>): Promise<void> {
  const { promise: timeout, resolve } = Promise.withResolvers<void>()
  const timer = setTimeout(resolve, timeoutMs)
  await Promise.race([work, timeout]).finally(() => clearTimeout(timer))
}
