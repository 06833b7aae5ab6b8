// Exits if Node is older than the release that the program is built and tested for.
//
// Plain JavaScript, because an old Node must be able to read it. The installed program and every npm script
// run this file first: npm puts the pinned Node (optionalDependencies) on the PATH only where that package
// was installed.

const oldest = 26

if (Number(process.versions.node.split(".")[0]) < oldest) {
  console.error(
    `quorumbeat needs Node ${oldest} or newer, but this is ${process.versions.node} (${process.execPath}): ` +
      "use the one that `npm ci` installs for Linux x64 and arm64, through `npm run` or `npx`, or with " +
      "node_modules/.bin first on the PATH.",
  )
  process.exit(1)
}
