/** `quorumbeat qnetd`: the witness as the quorum device of a Corosync cluster. */

import { ownPort, stockPort } from "../../qnetd/host/corosync-conf.ts"
import { action, type Options } from "../command-line/description.ts"
import { command } from "../command-line/parse.ts"
import { defaultPaths } from "../paths.ts"
import { authorityOption } from "../witness-authority.ts"
import { operatorCredentialOption } from "../witness-client.ts"
import { corosyncFile } from "./corosync-file.ts"
import { addDevice, removeDevice, updateDevice } from "./device.ts"
import { serve } from "./serve.ts"
import { install, register } from "./setup.ts"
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
      "configuration of Corosync (default: that of Proxmox, if there is one, or /etc/corosync/corosync.conf)",
  },
} as const satisfies Options

const socketOption = {
  "status-socket": {
    value: "FILE",
    default: defaultPaths.qnetdStatusSocket,
    about: "socket of the service for `quorumbeat qnetd status`",
  },
} as const satisfies Options

const serveOptions = {
  listen: {
    value: "HOST:PORT",
    about:
      `address for the corosync-qdevice of this machine (default: 127.0.0.1:${ownPort}, and port ${stockPort} ` +
      "too as long as Corosync's configuration has that one)",
  },
  "corosync-conf": {
    value: "FILE",
    multiple: true,
    default: [corosyncFile],
    about: "configuration that Corosync runs with; once for each cluster",
  },
  ...directoryOption,
  "state-dir": { value: "DIR", default: defaultPaths.qnetdState, about: "directory for its data" },
  ...socketOption,
  "tool-socket": {
    value: "FILE",
    default: defaultPaths.qnetdSocket,
    about: "socket for corosync-qnetd-tool, unless a corosync-qnetd has it",
  },
  ...authorityOption,
} as const satisfies Options

const fileOptions = { ...corosyncOption, ...directoryOption } as const satisfies Options

const algorithmOption = {
  algorithm: {
    value: ["ffsplit", "lms"],
    about:
      "with ffsplit, the default, half of the nodes keep quorum with the vote. With lms even a single node does, so " +
      "choose it for more than two nodes only if each of them can carry the whole load",
  },
} as const satisfies Options

const device = action({
  summary: "add, update or remove the quorum device in Corosync's configuration",
  about:
    "Changes the section quorum.device in Corosync's configuration. Proxmox copies the file to all nodes.",
  actions: {
    add: action({
      summary: "add the quorum device",
      options: { ...algorithmOption, ...fileOptions },
      ignoresOtherOptions: true,
      run: ({ values }) => addDevice(values, values.algorithm ?? "ffsplit"),
    }),
    update: action({
      summary: "name this node's witness, and replace the port of corosync-qnetd and the algorithm 2nodelms",
      options: {
        replace: { about: "name this node's witness instead of another one" },
        ...fileOptions,
      },
      notes: "To change the algorithm, remove the device and add it again.",
      run: ({ values }) => updateDevice(values),
    }),
    remove: action({
      summary: "remove the quorum device",
      options: fileOptions,
      ignoresOtherOptions: true,
      run: ({ values }) => removeDevice(values),
    }),
  },
})

export const qnetd = command("qnetd", {
  summary: "give a Corosync or Proxmox cluster the vote of a witness",
  about: `Gives a Corosync cluster, for example of Proxmox, the vote of a witness. Corosync and corosync-qdevice stay as they are:
on each node this service takes the place of a corosync-qnetd. It needs neither a cluster.toml nor an agent.

Without an action, the command is the service. It stays in the foreground and logs JSON lines to standard error.
For a corosync-qdevice that uses TLS, the directory of --config-dir has server.pem, a certificate with its key, and
client-ca.pem, the authority of the clients' certificates if they have to show one.`,
  options: serveOptions,
  exitStatus: "0 done; 1 failed, with the reason; 2 wrong use.",
  run: ({ values }) => serve(values),
  actions: {
    register: action({
      summary: "tell the witness about a Corosync cluster",
      about:
        "Tells the witness about the cluster. Run it on one node. Prints the next commands, and a token for the other nodes.",
      options: {
        url: { value: "URL", required: true, about: "address of the witness" },
        ...operatorCredentialOption,
        ...authorityOption,
        name: {
          value: "NAME",
          about: "name at the witness (default: the current one, or the name in Corosync's configuration)",
        },
        replace: { about: "replace the cluster's witness, or a newer nodelist at the witness" },
        ...fileOptions,
      },
      examples: ["qnetd register --url https://witness.example --credential-file operator.credential"],
      run: ({ values }) => register(values),
    }),
    device,
    install: action({
      summary: "store what the token says and start the service; run it on every node",
      words: ["TOKEN"],
      options: fileOptions,
      run: ({ words: [token], values }) => install(token, values),
    }),
    status: action({
      summary: "show the vote of this node, when the witness answered, and what is unsafe or wrong",
      options: socketOption,
      json: "document",
      exitStatus:
        "0 the node has the vote and all is well; 1 it has not, or something is wrong; 3 the service does not answer.",
      run: ({ values, show }) => showStatus(values["status-socket"], show),
    }),
  },
})
