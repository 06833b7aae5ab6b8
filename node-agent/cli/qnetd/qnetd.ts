/** `quorumbeat qnetd`: the witness as the quorum device of a Corosync cluster. */
import { ownPort, stockPort } from "../../qnetd/host/corosync-conf.ts"
import { type Command, type Options, parseOptions } from "../command.ts"
import { optionTable } from "../help.ts"
import { defaultPaths } from "../paths.ts"
import { authorityOption } from "../witness-authority.ts"
import { corosyncFile } from "./corosync-file.ts"
import { changeDevice } from "./device.ts"
import { serve } from "./serve.ts"
import { install, register } from "./setup.ts"
import { showStatus } from "./status.ts"

const directoryOption = {
  "config-dir": {
    type: "string",
    value: "DIR",
    default: defaultPaths.qnetd,
    about: "directory with a file for each Corosync cluster",
  },
} as const satisfies Options

const corosyncOption = {
  "corosync-conf": {
    type: "string",
    value: "FILE",
    about:
      "configuration of Corosync (default: that of Proxmox, if there is one, or /etc/corosync/corosync.conf)",
  },
} as const satisfies Options

const socketOption = {
  "status-socket": {
    type: "string",
    value: "FILE",
    default: defaultPaths.qnetdStatusSocket,
    about: "socket of the service for `quorumbeat qnetd status`",
  },
} as const satisfies Options

const statusOptions = {
  json: { type: "boolean", about: "print JSON" },
  ...socketOption,
} as const satisfies Options

const serveOptions = {
  listen: {
    type: "string",
    value: "HOST:PORT",
    about:
      `address for the corosync-qdevice of this machine (default: 127.0.0.1:${ownPort}, and port ${stockPort} ` +
      "too as long as Corosync's configuration has that one)",
  },
  "corosync-conf": {
    type: "string",
    value: "FILE",
    multiple: true,
    default: [corosyncFile],
    about: "configuration that Corosync runs with; once for each cluster",
  },
  ...directoryOption,
  "state-dir": {
    type: "string",
    value: "DIR",
    default: defaultPaths.qnetdState,
    about: "directory for its data",
  },
  ...socketOption,
  "tool-socket": {
    type: "string",
    value: "FILE",
    default: defaultPaths.qnetdSocket,
    about: "socket for corosync-qnetd-tool, unless a corosync-qnetd has it",
  },
  ...authorityOption,
} as const satisfies Options

const registerOptions = {
  url: { type: "string", value: "URL", about: "address of the witness" },
  "credential-file": {
    type: "string",
    value: "FILE",
    about: "credential of the witness's operator (quorumbeat keygen --credential)",
  },
  name: {
    type: "string",
    value: "NAME",
    about: "name at the witness (default: the present one, or the name in Corosync's configuration)",
  },
  replace: { type: "boolean", about: "replace the cluster's witness, or a newer nodelist at the witness" },
  ...corosyncOption,
  ...directoryOption,
  ...authorityOption,
} as const satisfies Options

const installOptions = { ...corosyncOption, ...directoryOption } as const satisfies Options

const deviceOptions = {
  algorithm: {
    type: "string",
    value: "ffsplit|lms",
    about:
      "add: with ffsplit, the default, half of the nodes continue with the vote. With lms even a single node does, so " +
      "take it for more than two nodes only if each of them can carry everything",
  },
  replace: { type: "boolean", about: "update: name this node's witness instead of another one" },
  ...corosyncOption,
  ...directoryOption,
} as const satisfies Options

const help = `Usage: quorumbeat qnetd register --url URL --credential-file FILE [options]
       quorumbeat qnetd device add|update|remove [options]
       quorumbeat qnetd install TOKEN [options]
       quorumbeat qnetd status [options]
       quorumbeat qnetd [options]

Gives a Corosync cluster, for example of Proxmox, the vote of a witness. Corosync and corosync-qdevice stay as they are:
on each node this service takes the place of a corosync-qnetd. It needs neither a cluster.toml nor an agent.

register: tells the witness about the cluster. Run it on one node. It prints the next commands, and a token for the
other nodes.

${optionTable(registerOptions)}

device: changes the section quorum.device in Corosync's configuration. On Proxmox the file reaches all nodes by itself.
update names this node's witness there, and replaces the port of corosync-qnetd and the algorithm 2nodelms.

${optionTable(deviceOptions)}

install: keeps what the token says and starts the service. Run it on every node.

${optionTable(installOptions)}

status: shows the vote of this node, when the witness answered, and what is unsafe or wrong.

${optionTable(statusOptions)}

Without one of these words, the command is the service. It stays in the foreground and logs JSON lines to standard error.
For a corosync-qdevice that uses TLS, the directory of --config-dir has server.pem, a certificate with its key, and
client-ca.pem, the authority of the clients' certificates if they have to show one.

${optionTable(serveOptions)}

Example: quorumbeat qnetd register --url https://witness.example --credential-file operator.credential

Exit status: 0 done; 1 failed, with the reason; 2 wrong use. Of status: 0 the node has the vote and all is well; 1 it
has not, or something is wrong; 3 the service does not answer.`

export const qnetd: Command = {
  summary: "give a Corosync or Proxmox cluster the vote of a witness",
  help,
  options: { ...serveOptions, ...registerOptions, ...deviceOptions, ...statusOptions },
  actions: {
    register: "tell the witness about a Corosync cluster",
    device: "add, update or remove the quorum device in Corosync's configuration",
    install: "start the service on this node",
    status: "show the vote of this node, and what is unsafe",
  },
  async run(parameters) {
    const [word, ...rest] = parameters
    if (word === "register") return register(parseOptions(rest, registerOptions).values)
    if (word === "device") {
      const { values, positionals } = parseOptions(rest, deviceOptions, { words: ["add or remove"], max: 1 })
      return changeDevice(positionals[0] ?? "", values)
    }
    if (word === "install") {
      const { values, positionals } = parseOptions(rest, installOptions, { words: ["TOKEN"], max: 1 })
      return install(positionals[0] ?? "", values)
    }
    if (word === "status") return showStatus(parseOptions(rest, statusOptions).values)
    return serve(parseOptions(parameters, serveOptions).values)
  },
}
