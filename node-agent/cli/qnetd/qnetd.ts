/** `quorumbeat qnetd`: the witness as the quorum device of a Corosync cluster. */

import { defaultPaths } from "../../../protocol/default-paths.ts"
import { ownPort, stockPort } from "../../qnetd/host/corosync-conf.ts"
import { action, type Options } from "../command-line/description.ts"
import { command } from "../command-line/parse.ts"
import { authorityOption } from "../witness/authority.ts"
import { operatorCredentialOption } from "../witness/client.ts"
import { corosyncFile } from "./corosync-file.ts"
import { addDevice, removeDevice, updateDevice } from "./device.ts"
import { install } from "./install.ts"
import { register } from "./register.ts"
import { serve } from "./serve.ts"
import { setup } from "./setup/setup.ts"
import { answerStep } from "./setup/steps.ts"
import { showStatus } from "./status.ts"

const directoryOption = {
  "config-dir": {
    value: "DIR",
    default: defaultPaths.qnetd,
    about: "directory with a file for each Corosync cluster",
  },
} as const satisfies Options

const corosyncOption = {
  "corosync-conf": {
    value: "FILE",
    about:
      "Corosync configuration (default: the Proxmox file if it exists, otherwise /etc/corosync/corosync.conf)",
  },
} as const satisfies Options

const socketOption = {
  "status-socket": {
    value: "FILE",
    default: defaultPaths.qnetdStatusSocket,
    about: "service socket for `quorumbeat qnetd status`",
  },
} as const satisfies Options

const serveOptions = {
  listen: {
    value: "HOST:PORT",
    about:
      `address for the corosync-qdevice of this machine (default: 127.0.0.1:${ownPort}, and port ${stockPort} ` +
      "too while Corosync's configuration uses it)",
  },
  "corosync-conf": {
    value: "FILE",
    multiple: true,
    default: [corosyncFile],
    about: "configuration that Corosync runs with; once for each cluster",
  },
  ...directoryOption,
  "state-dir": { value: "DIR", default: defaultPaths.qnetdState, about: "data directory" },
  ...socketOption,
  "tool-socket": {
    value: "FILE",
    default: defaultPaths.qnetdSocket,
    about: "socket for corosync-qnetd-tool, unless a corosync-qnetd is using it",
  },
  ...authorityOption,
} as const satisfies Options

const fileOptions = { ...corosyncOption, ...directoryOption } as const satisfies Options

const algorithmOption = {
  algorithm: {
    value: ["ffsplit", "lms"],
    about:
      "with ffsplit, the default, half of the nodes keep quorum with the vote. With lms even a single node does, so " +
      "with more than two nodes choose it only if each node can carry the whole load",
  },
} as const satisfies Options

const sshOption = {
  "no-ssh": { about: "change only this node, and print what to run on the others" },
} as const satisfies Options

const nameOption = {
  name: {
    value: "NAME",
    about: "name at the witness (default: the current one, or the name in Corosync's configuration)",
  },
} as const satisfies Options

const device = action({
  summary: "add, update or remove the quorum device in Corosync's configuration",
  about:
    "Changes the quorum.device section in Corosync's configuration. Proxmox copies the file to all nodes.",
  actions: {
    add: action({
      summary: "add the quorum device",
      changes: true,
      options: { ...algorithmOption, ...fileOptions },
      ignoresOtherOptions: true,
      run: ({ values }) => addDevice(values, values.algorithm ?? "ffsplit"),
    }),
    update: action({
      summary: "record this node's witness, and replace the corosync-qnetd port and the 2nodelms algorithm",
      changes: true,
      options: {
        replace: { about: "replace a different witness with this node's" },
        ...fileOptions,
      },
      notes: "To change the algorithm, remove the device and add it again.",
      run: ({ values }) => updateDevice(values),
    }),
    remove: action({
      summary: "remove the quorum device, and stop its services on all nodes over root SSH",
      changes: true,
      options: { ...sshOption, ...fileOptions },
      ignoresOtherOptions: true,
      run: ({ values }) => removeDevice(values),
    }),
  },
})

export const qnetd = command("qnetd", {
  summary: "give a Corosync or Proxmox cluster the vote of a witness",
  about: `Gives a Corosync cluster, such as Proxmox VE, the vote of a witness. Corosync and corosync-qdevice are unchanged:
on each node this service replaces corosync-qnetd. It needs neither a cluster.toml nor an agent.

Without an action, the command runs the service. It stays in the foreground and logs JSON lines to standard error.
If corosync-qdevice uses TLS, put server.pem, a certificate with its key, in the --config-dir directory. To require
client certificates, put their CA there as client-ca.pem.`,
  options: serveOptions,
  exitStatus: "0 success; 1 failed, with the reason; 2 usage error.",
  run: ({ values }) => serve(values),
  actions: {
    setup: action({
      summary: "give the cluster the witness's vote; run it on one node while all are online",
      changes: true,
      about: `Checks Corosync's options and votes, registers the cluster, and reaches the other nodes as root over SSH. Each
node sends the witness a test request, and checks its route and name servers. The quorum device is added last.

You can interrupt the command and repeat it, also to set up a node that was added later. Without INVITATION it uses
the saved witness, and with - it reads the invitation from standard input.`,
      words: ["[INVITATION]"],
      options: { ...algorithmOption, ...nameOption, ...sshOption, ...authorityOption },
      examples: ["qnetd setup qbw1.…"],
      run: ({ words: [invitation], values }) => setup(invitation, values),
    }),
    register: action({
      summary: "register a Corosync cluster with the witness",
      changes: true,
      about:
        "Registers the cluster with the witness. Run it on one node. Prints the next commands, and a token for the other nodes.",
      options: {
        url: { value: "URL", required: true, about: "address of the witness" },
        ...operatorCredentialOption,
        ...authorityOption,
        ...nameOption,
        replace: { about: "replace the cluster's witness, or a newer nodelist at the witness" },
        ...fileOptions,
      },
      examples: ["qnetd register --url https://witness.example --credential-file operator.credential"],
      run: ({ values }) => register(values),
    }),
    device,
    install: action({
      summary:
        "store the settings from the token, start the service and test the witness; run it on every node",
      changes: true,
      notes: "With - as TOKEN, the token is read from standard input.",
      words: ["TOKEN"],
      options: fileOptions,
      run: ({ words: [token], values }) => install(token, values),
    }),
    step: action({
      summary: "run one step of `setup` on this node; `setup` calls it over SSH",
      run: () => answerStep(),
    }),
    status: action({
      summary: "show this node's vote, when the witness last answered, and any problems",
      options: socketOption,
      json: "document",
      exitStatus:
        "0 the node has the vote and all is well; 1 it does not, or something is wrong; 3 the service does not answer.",
      run: ({ values, show }) => showStatus(values["status-socket"], show),
    }),
  },
})
