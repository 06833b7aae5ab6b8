// Exits on any system but Linux. Plain JavaScript, because other systems lack the pinned Node.

if (process.platform !== "linux") {
  console.error(
    "Quorumbeat's tests and demo need Linux, so run them in a Linux virtual machine or container.",
  )
  process.exit(1)
}
