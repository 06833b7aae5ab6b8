/** Where a node answers at the virtual IPs. */
export const probePort = 7_000
/** The same for TCP. */
export const greeterPort = 7_001

/** The port of a database, and a node of its cluster. */
export const databasePort = 5_432
export const otherNode = "10.77.1.3"
