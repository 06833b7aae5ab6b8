/**
 * `quorumbeat key rotate-node`: gives this node a new key while its agent runs (SPEC LC15).
 *
 * The new key has to be in the key file before the cluster accepts it. Until the cluster is seen to have it,
 * the old key is also in `FILE.previous` and the new one in `FILE.next`. So whichever key the cluster has
 * after an interruption is still there, and a repeated command continues with the same new key.
 */
import { readFileSync, rmSync } from "node:fs"
import { defaultPaths } from "../../../protocol/default-paths.ts"
import { createNodeKey, readNodeKey } from "../../host/files/key.ts"
import { fileWithKey, nodeKeyFiles } from "../../host/files/node-key-files.ts"
import { replaceFileNow } from "../../host/files/replace.ts"
import { decodeText } from "../../host/files/text.ts"
import { exitStatus, failure, orFail, print, succeeded } from "../../host/output.ts"
import { fetchConfiguration, fetchConfigurationText, fetchStatus } from "../agent-client.ts"
import { noteFields } from "../command-line/outcome.ts"
import { withPublicKey } from "../config/text/cluster-text.ts"
import { applyFile, finishedConfiguration } from "./services.ts"

export async function rotateNodeKey(
  [file = defaultPaths.nodeKey]: readonly string[],
  runtimeDirectory: string,
): Promise<number> {
  const { node } = (await fetchStatus(runtimeDirectory)).status
  const [, previous, next] = nodeKeyFiles(file)
  const active = await finishedConfiguration(runtimeDirectory)
  const activeKey = ({ nodes }: typeof active) => nodes.find(({ id }) => id === node.id)?.publicKey
  succeeded(readNodeKey(file))
  const inUse = fileWithKey(file, activeKey(active))
  if (inUse === undefined) throw failure(`${file}: not the key of ${node.name}`)
  if (inUse === previous) copyKey(file, next)
  if (inUse === next) copyKey(next, file)
  const publicKey = nextKey(next, activeKey(active))
  const text = await fetchConfigurationText(runtimeDirectory)
  const changed = withPublicKey(text, node.name, publicKey, active.version + 1)
  if (inUse !== previous) copyKey(file, previous)
  copyKey(next, file)
  try {
    await applyFile(changed, runtimeDirectory)
    if (activeKey(await fetchConfiguration(runtimeDirectory)) !== publicKey)
      throw failure(`the cluster does not have the new key of ${node.name}`)
  } catch (cause) {
    print(`${previous}: the old key, which is still in use; run the command again to continue`)
    throw cause
  }
  noteFields({ public_key: publicKey })
  for (const spare of [previous, next]) rmSync(spare, { force: true })
  return exitStatus.done
}

/** The key left by an interrupted run, which the cluster may still accept, or else a new one. */
function nextKey(next: string, activeKey: string | undefined): string {
  const left = readNodeKey(next)
  if (left.kind === "ok" && left.value.publicKey !== activeKey) return left.value.publicKey
  rmSync(next, { force: true })
  return succeeded(createNodeKey(next))
}

/** The copy survives a power failure. */
function copyKey(from: string, to: string): void {
  orFail(to, () => {
    const text = decodeText(readFileSync(from))
    if (text.kind === "error") throw new Error(text.error)
    rmSync(`${to}.new`, { force: true })
    replaceFileNow(to, text.value, { mode: 0o400, survives: "replacement" })
  })
}
