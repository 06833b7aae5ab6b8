/** Finds the errors that a rewind or base backup would meet in the primary's files (SPEC PG24). */
import { failedIn } from "../../resource.ts"
import type { Session } from "../session.ts"

/** The size in bytes of each tablespace, by its location. The data directory has the location "". */
export type SourceSizes = ReadonlyMap<string, number>

/** Opens each file but reads nothing, and needs no checkpoint. Sockets and FIFOs have the size 0. */
const filesQuery = `WITH RECURSIVE files (location, path, size, isdir) AS (
    SELECT '', '.', 0::bigint, true
    UNION ALL SELECT pg_tablespace_location(oid), 'pg_tblspc/' || oid || '/' || name, 0, true
      FROM pg_tablespace, pg_ls_dir('pg_tblspc/' || oid, true, false) name
      WHERE name ~ ('^PG_' || current_setting('server_version_num')::int / 10000 || '_[0-9]+$')
    UNION ALL SELECT location, path || '/' || name, found.size, found.isdir
      FROM files, pg_ls_dir(CASE WHEN files.isdir THEN path END, true, false) name,
        pg_stat_file(path || '/' || name, true) found
      WHERE name !~ '^(pgsql_tmp|pg_wal$|pg_tblspc$|pg_replslot$)')
  SELECT CASE WHEN location LIKE '/%' THEN location ELSE '' END, sum(size),
    count(CASE WHEN size > 0 AND NOT isdir THEN pg_read_binary_file(path, 0, 0, true) END)
  FROM files GROUP BY 1`

/** Throws if the primary cannot read one of its files. */
export async function surveySource(session: Session): Promise<SourceSizes> {
  const rows = await session.query(filesQuery).catch(failedIn("checking the primary's files"))
  return new Map(rows.map(([location = "", bytes]) => [location, Number(bytes)]))
}
