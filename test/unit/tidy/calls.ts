/** Calls that have a replacement. */

import { describe, expect, it } from "vitest"
import { kinds } from "../../../node-agent/resources/kinds.ts"
import {
  files,
  isCode,
  isIn,
  kindFiles,
  linesMatching,
  missingPaths,
  read,
  rulesFolder,
  sources,
  withoutComments,
} from "./tree.ts"

/** Where time, chance and the outside world are arguments. */
const pure = [
  ...[
    "protocol/",
    "node-agent/core/",
    "node-agent/status/forecast/",
    "node-agent/status/report/",
    ...kindFiles,
  ],
  ...["node-agent/qnetd/protocol/", "node-agent/qnetd/vote/", "node-agent/qnetd/session/"],
  ...["worker/portable/arbiter/", "worker/portable/alerts/"],
]

/** Calls with a replacement, looked for in code, not in comments. */
const bannedCalls: readonly {
  readonly pattern: RegExp
  /** Folders and files. */
  readonly within: readonly string[]
  readonly except?: readonly string[]
  readonly instead: string
}[] = [
  {
    pattern: /\.\.\.\{ /,
    within: ["node-agent/", "worker/", "protocol/"],
    instead: "one field to a line, as the formatter writes it",
  },
  {
    pattern: /\b(antiAffinity|onlyWith|migrationThreshold|failbackAfter)\b|\.(prefer|require)\b/,
    within: ["node-agent/", "worker/", "protocol/"],
    except: [
      "protocol/configuration/",
      "node-agent/core/service/",
      "node-agent/cli/import/",
      // These only look up what a service refers to, and choose no node.
      ...[
        "node-agent/cli/config/apply.ts",
        "node-agent/cli/config/preview/preflight.ts",
        "node-agent/cli/operator/adding/every-node.ts",
        "node-agent/cli/operator/services.ts",
      ],
      ...["node-agent/control/preflight/check.ts", "node-agent/control/services/"],
      "node-agent/control/clients/",
    ],
    instead: "planOf, which runs the coordinator's placement",
  },
  {
    pattern: /\bticketMajority\b/,
    within: ["node-agent/", "worker/", "protocol/"],
    // The proof sheet prints the number, and the last one counts voters that have lost their state.
    except: [
      "protocol/configuration/votes.ts",
      "node-agent/core/ticket/",
      "node-agent/cli/config/check/proof-sheet.ts",
      "node-agent/core/service/replicas/status.ts",
    ],
    instead: "winsTicket",
  },
  {
    pattern: /\bhttps?("\))?\.createServer\b|\bcreateServer\b.* from "node:https?"/,
    within: ["node-agent/"],
    except: ["node-agent/host/http/http-server.ts"],
    instead: "createHttpServer, which limits requests and catches their errors",
  },
  {
    pattern: /\bseverity: /,
    within: ["worker/cluster/", "worker/portable/alerts/outbox/", "node-agent/paging/"],
    // They read incidents and problems, and raise no event.
    except: ["worker/cluster/dashboard/described.ts", "worker/cluster/dashboard/verdict.ts"],
    instead: "newEvent, which takes only the kinds of protocol/events/catalogue.ts",
  },
  {
    pattern: /"(node:)?child_process"/,
    within: ["node-agent/resources/"],
    // The server outlives the control process, and a session is one `psql` for many statements.
    except: ["node-agent/resources/postgresql/server.ts", "node-agent/resources/postgresql/session.ts"],
    instead: "`run` or `ask` of the driver's context",
  },
  {
    pattern: /\bparseArgs\b|\bDate\.parse\b/,
    within: ["node-agent/cli/"],
    except: ["node-agent/cli/command-line/parse.ts", "node-agent/cli/time.ts"],
    instead: "the description of the command, and node-agent/cli/time.ts",
  },
  {
    pattern: /\bMath\.random\b/,
    within: ["protocol/", "node-agent/", "worker/", "test/"],
    instead: "a seeded generator",
  },
  {
    pattern: /\bDate\.now\b|\bnew Date\(\s*\)/,
    within: ["protocol/", "node-agent/", "worker/"],
    // The browser has a clock of its own.
    except: [
      "worker/common/clock.ts",
      "node-agent/host/kernel/clock.ts",
      "worker/portable/dashboard/browser/main.ts",
    ],
    instead: "worker/common/clock.ts or node-agent/host/kernel/clock.ts",
  },
  {
    pattern: /\bconsole\.|\bset(Timeout|Interval|Immediate)\b|\bqueueMicrotask\b/,
    within: pure,
    instead: "an effect, which the host carries out",
  },
  {
    pattern: /\b(describe|it|test)\.([a-z]+\.)*(skip|skipIf|runIf|todo|only|fails)\b/,
    within: ["test/"],
    except: ["test/support/runner/needs-runner.ts"],
    instead: "an entry in test/support/needs.ts",
  },
  {
    pattern: /\b(unshare|nsenter)\b/,
    within: ["test/"],
    except: [
      ...["test/support/machines/machine.ts", "test/support/containers/container.ts", rulesFolder],
      // These isolate a whole test file, and find out whether that is allowed.
      ...["test/support/runner/own-machine.ts", "test/support/needs.ts"],
      // This enters a network namespace inside a virtual machine.
      "test/vm/nfs.ts",
      // Services on a Machine enter network namespaces of their own.
      "test/e2e/virtual-ips/ungated-sockets.test.ts",
    ],
    instead: "a Machine",
  },
  {
    pattern: /"agent", "--/,
    within: ["test/support/", "test/e2e/", "test/bench/", "test/soak/", "test/demo/"],
    // The second runs the command only to see it refused.
    except: ["test/support/cluster/agent.ts", "test/e2e/installation/as-user.test.ts"],
    instead: "an Agent",
  },
  {
    pattern: /\b(new|extends) Simulator\b|\bSimulator as\b|\bwhatIf\(/,
    within: ["test/"],
    except: ["test/simulation/world/world.ts", "test/simulation/world/what-if.ts"],
    instead: "World or checkedWhatIf of test/simulation/world/, which have the oracle",
  },
]

/** Kinds whose name is also that of something else. They are checked only in files that handle resources. */
const homonyms = ["directory", "command", "port"]

/** `service add ip` has the name of a kind as a word of its command line. */
const kindsAsWords = ["node-agent/cli/operator/add-service.ts"]

describe("calls", () => {
  it("no code calls what has a replacement", () => {
    const wrong = bannedCalls.flatMap(({ pattern, within, except, instead }) =>
      files()
        .filter((file) => isCode(file) && isIn(file, within) && !isIn(file, except))
        .flatMap((file) =>
          linesMatching(withoutComments(read(file)), pattern).map((line) => `${file}:${line}`),
        )
        .map((place) => `${place} uses ${pattern.source}; use ${instead}`),
    )
    expect(wrong).toEqual([])
  })

  it("no code outside resources/ compares the name of a kind, instead of asking its description", () => {
    const wrong = sources()
      .filter((file) => !isIn(file, ["node-agent/resources/", ...kindsAsWords]))
      .flatMap((file) => {
        const code = withoutComments(read(file))
        const hasResources = /\bresources\b|\bresource\.|Resource/.test(code)
        const names = Object.keys(kinds).filter((name) => hasResources || !homonyms.includes(name))
        return linesMatching(code, comparisonWith(names)).map((line) => `${file}:${line}`)
      })
    expect(wrong).toEqual([])
  })

  it("the linter forbids the clock wherever time is an argument", () => {
    const { overrides } = JSON.parse(read("biome.json")) as {
      readonly overrides: readonly { includes: string[] }[]
    }
    const globs = pure.map((path) => path.replace(/\/$/, "/**").replace(/[\w-]+(?=\/description\.ts$)/, "*"))
    expect(overrides.map(({ includes }) => includes)).toContainEqual([...new Set(globs)])
  })

  it("no rule names a file that does not exist", () => {
    // The linter's rules name files by globs.
    const inLinter = [...read("biome.json").matchAll(/"((?:protocol|node-agent|worker|test)\/[^"]*)"/g)].map(
      ([, glob = ""]) => glob.replace(/\*.*$/, ""),
    )
    expect(inLinter.length).toBeGreaterThan(4)
    expect(
      missingPaths([
        ...bannedCalls.flatMap(({ within, except = [] }) => [...within, ...except]),
        ...kindsAsWords,
        ...inLinter,
      ]),
    ).toEqual([])
  })
})

/** By an operator, as a `case`, as the argument of a search, or in a list of texts. */
function comparisonWith(names: readonly string[]): RegExp {
  const name = `"(${names.join("|")})"`
  const before = /[=!]== |\bcase |\.(includes|has|startsWith)\(/.source
  const after = / [=!]==|(, "[^"]*")*\]\)?\.(includes|has|some)\(/.source
  return new RegExp(`(${before})${name}|${name}(${after})|= (new Set\\()?\\[("[^"]*", )*${name}`)
}
