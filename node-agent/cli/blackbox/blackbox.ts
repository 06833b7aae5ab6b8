/** `quorumbeat blackbox`: saves, shows and replays this node's flight record. */

import { readFileSync } from "node:fs"
import { reasonOf } from "../../../protocol/result.ts"
import { type FlightRecord, parseFlightRecord } from "../../host/flight/record.ts"
import { replay } from "../../host/flight/replay.ts"
import { exitStatus, failure, print, succeeded } from "../../host/output.ts"
import { agentOption, keepRecordAt } from "../agent-client.ts"
import { action, type Description } from "../command-line/description.ts"
import { command } from "../command-line/parse.ts"
import { differenceLines, flightLines } from "./screen.ts"
import { recordedTrace } from "./trace.ts"

export const blackbox = command("blackbox", {
  summary: "save, read and replay this node's flight record",
  about: `The agent records the last few minutes in memory: events, messages between nodes, and effects. It writes them to a
file in <state directory>/blackbox when it loses a lease, quorum or a ticket, when it fails, or when you ask for it.`,
  examples: ["blackbox show /var/lib/quorumbeat/blackbox/2026-12-01T08-00-00.000Z-asked.flight"],
  notes:
    "A record contains no keys, but it does contain the configuration and the messages between the nodes.",
  exitStatus: "0 success; 1 failed, or the replay differs; 2 usage error; 3 agent unreachable.",
  ignoresOtherOptions: true,
  actions: {
    keep: action({
      summary: "write a record now and print its path",
      changes: true,
      options: agentOption,
      async run({ values, show }) {
        const file = await keepRecordAt(values["runtime-dir"])
        show({ file }, () => file)
        return exitStatus.done
      },
    }),
    show: printing("print a record step by step", flightLines),
    trace: printing(
      "print a record as `quorumbeat agent --trace FILE` writes it, for check-trace",
      recordedTrace,
    ),
    replay: action({
      summary: "feed the recorded events to this program's core and compare the effects",
      words: ["FILE"],
      run: ({ words: [file] }) => report(file, readRecord(file)),
    }),
  },
})

function printing(summary: string, linesOf: (record: FlightRecord) => Iterable<string>): Description {
  return action({
    summary,
    words: ["FILE"],
    run({ words: [file] }) {
      for (const line of linesOf(readRecord(file))) print(line)
      return exitStatus.done
    },
  })
}

function report(file: string, record: FlightRecord): number {
  const { steps, differences } = replay(record)
  if (differences.length > 0) {
    const lines = [
      `${file}: ${steps} steps replayed, with different effects`,
      ...differenceLines(differences),
    ]
    throw failure(lines.join("\n"))
  }
  print(`${steps} steps replayed, with the same effects`)
  return exitStatus.done
}

function readRecord(file: string): FlightRecord {
  let bytes: Buffer
  try {
    bytes = readFileSync(file)
  } catch (cause) {
    throw failure(reasonOf(cause))
  }
  return succeeded(parseFlightRecord(bytes), file)
}
