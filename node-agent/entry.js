#!/usr/bin/env node
// Entry point of the installed program. Checks the Node version, then loads what the command needs. The
// agent's two processes run for months, so each has its own bundle with only its own code. So has each
// command that scripts and monitors run often, because most of its time is spent on loading code.
//
// Plain JavaScript with a single import, because an old Node would otherwise fail with an error about an
// unknown name.

import "./require-node.js"

const [, , word, ...parameters] = process.argv
const name = word === "--version" ? "version" : word

/** @param {string} command One of `FREQUENT_COMMANDS`, which build.ts defines. */
const bundleOf = (command) => `./command-${command}.js`

/** @param {number} status */
const end = (status) => {
  process.exitCode = status
}

if (name === "realtime") import("./realtime.js").then(({ realtime }) => realtime(parameters)).then(end)
else if (name === "control") import("./control.js").then(({ control }) => control()).then(end)
else if (FREQUENT_COMMANDS.includes(name)) import(bundleOf(name))
else import("./commands.js")
