#!/usr/bin/env node
// Entry point of the installed program. Checks the Node version, then loads what the command needs. The
// agent's two processes run for months, so each has its own bundle with only its own code.
//
// Plain JavaScript with a single import, because an old Node would otherwise fail with an error about an
// unknown name.

import "./require-node.js"

const [, , name, ...parameters] = process.argv

/** @param {number} status */
const end = (status) => {
  process.exitCode = status
}

if (name === "realtime") import("./realtime.js").then(({ realtime }) => realtime(parameters)).then(end)
else if (name === "control") import("./control.js").then(({ control }) => control()).then(end)
else import("./commands.js")
