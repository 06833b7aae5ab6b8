/** `quorumbeat config`: checks a configuration, and applies it to the running cluster. */

import { defaultPaths } from "../../../protocol/default-paths.ts"
import { siteId } from "../../../protocol/units.ts"
import { replaceFileNow } from "../../host/files/replace.ts"
import { readEditedText } from "../../host/files/toml-file.ts"
import { exitStatus, orFail, print, succeeded, usageFailure } from "../../host/output.ts"
import { agentOption, fetchConfigurationText } from "../agent-client.ts"
import { action } from "../command-line/description.ts"
import { noteChange } from "../command-line/outcome.ts"
import { command } from "../command-line/parse.ts"
import { hasText } from "../input.ts"
import { currentFile, refuseUnfinished } from "../operator/services.ts"
import { applyConfiguration, applyText, ensureConfiguration, resumeChange } from "./apply.ts"
import { betweenSitesLines } from "./check/between-sites.ts"
import { checkAction } from "./check/check.ts"
import { withVersion } from "./text/cluster-text.ts"
import { withWanProfile } from "./wan-profile.ts"

export const config = command("config", {
  summary: "check a configuration, or apply it to the running cluster",
  exitStatus:
    "0 success; 1 refused or failed, with the reason; 2 usage error or invalid FILE; 3 agent unreachable.",
  ignoresOtherOptions: true,
  actions: {
    check: checkAction,
    apply: action({
      summary: "change the configuration of the running cluster",
      changes: true,
      about: `Changes the configuration of the running cluster to FILE. Checks the file, also on every node that it affects, and shows the
difference and its effect on failover. With --yes it also submits the change to the ring of this node's site, and waits until it is active. FILE must have the next version number.
A change that cannot be made in one step uses several versions. If the command is interrupted, the cluster completes or
abandons the change, and restarts the services. You can repeat the command at any time.`,
      words: ["FILE"],
      options: {
        yes: { about: "apply the change" },
        ensure: {
          about:
            "for automation: merge FILE into the active configuration, and succeed if nothing differs. FILE needs no " +
            "version. Its top-level keys replace the active ones; all others stay, as do all nodes, sites and public keys",
        },
        force: {
          about:
            "with --ensure: apply FILE although no node can run one of its services, or another machine has a new address",
        },
        destroyed: {
          value: "SITE",
          multiple: true,
          about:
            "confirm that no machine of this site is still running, and that none will start again with " +
            "its current state. The cluster continues without waiting for the site. Can be repeated",
        },
        ...agentOption,
      },
      exitStatus:
        "0 active, or without --yes: can be applied; 1 refused, with the reason; 2 invalid; 3 agent unreachable.",
      run: ({ words: [file], values: { yes, ensure, force, destroyed, "runtime-dir": directory } }) =>
        (ensure ? ensureConfiguration : applyConfiguration)(file, directory, {
          yes,
          force,
          destroyed: destroyed.map(siteId),
        }),
    }),
    "wan-profile": action({
      summary: "switch the timings between sites of the running cluster: metro or standard",
      changes: true,
      about: `With metro, sets wan_profile and removes the keys of [timings] that would override it. With standard, removes wan_profile
and writes the timings of a new cluster. Shows the difference, and applies it with --yes. Services keep running.`,
      words: ["NAME"],
      options: { yes: { about: "apply the change" }, ...agentOption },
      run: ({ words: [name], values }) => switchWanProfile(name, values["runtime-dir"], values.yes),
    }),
    resume: action({
      summary: "apply the remaining steps of an unfinished change, or show what they wait for",
      changes: true,
      options: agentOption,
      run: ({ values }) => resumeChange(values["runtime-dir"]),
    }),
    fetch: action({
      summary: "write the configuration of the running cluster to a file",
      changes: true,
      about: `Writes the configuration of the running cluster to FILE, with its comments. Use it to get a copy to edit, or to discard an
edit of cluster.toml that the cluster has not accepted.`,
      words: ["FILE"],
      options: agentOption,
      exitStatus: "0 written; 1 not written; 2 usage error; 3 agent unreachable.",
      run: ({ words: [file], values }) => fetchTo(file, values["runtime-dir"]),
    }),
  },
})

async function switchWanProfile(name: string, runtimeDirectory: string, yes: boolean): Promise<number> {
  if (name !== "metro" && name !== "standard") throw usageFailure(`${name}: expected metro or standard`)
  const { text, active } = await currentFile(runtimeDirectory)
  refuseUnfinished(active)
  const edited = withWanProfile(text, active, name)
  if (edited === text) {
    noteChange(false)
    print(`the cluster already has the ${name} timings; nothing has changed`)
    return exitStatus.done
  }
  const next = withVersion(edited, active.version + 1)
  const read = succeeded(readEditedText(next))
  for (const line of betweenSitesLines(read, true)) print(line)
  return applyText({ text: next, file: defaultPaths.config, runtimeDirectory }, { yes })
}

async function fetchTo(file: string, runtimeDirectory: string): Promise<number> {
  const text = await fetchConfigurationText(runtimeDirectory)
  orFail(file, () => {
    noteChange(!hasText(file, text))
    replaceFileNow(file, text, { mode: 0o644, survives: "replacement" })
  })
  print(`wrote the configuration that this node uses to ${file}`)
  return exitStatus.done
}
