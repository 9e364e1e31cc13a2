// The objects of any kind, as the table that kubectl get prints.
import { useEffect, useState } from "preact/hooks";
import { json, request, withQuery } from "./client";
import { collectionPath, type Kind } from "./kinds";
import { useQuery } from "./query";

export interface ObjectTable {
  metadata: { resourceVersion?: string; continue?: string };
  columnDefinitions: { name: string; type: string; priority: number }[];
  rows: { cells: unknown[]; object?: { metadata: { name: string; namespace?: string } } }[] | null;
}

const accept = "application/json;as=Table;v=v1;g=meta.k8s.io";

/** Loads again after each event of a watch. Secrets come without their metadata, because annotations may repeat the values. */
export function useTable(kind: Kind, namespace: string, limit: number) {
  const path = collectionPath(kind, namespace);
  const [events, setEvents] = useState(0);
  const list = withQuery(path, { limit, includeObject: kind.id === "secrets" && "None" });
  const query = useQuery(path, (signal) => json<ObjectTable>(list, { accept, signal }), { every: 15_000, on: [events, limit] });
  const table = query.data;
  const watchable = kind.verbs.includes("watch");
  useEffect(() => {
    if (!table || !watchable) return;
    // The watch is short, because all tabs share six connections.
    const stop = new AbortController();
    const watch = withQuery(path, {
      watch: true,
      resourceVersion: table.metadata.resourceVersion,
      includeObject: "None",
      timeoutSeconds: 15,
    });
    request(watch, { accept, signal: stop.signal })
      .then((response) => response.body?.getReader().read())
      .then(
        () => setEvents((n) => n + 1),
        () => {},
      ) // without a watch, the table still loads every 15 s
      .finally(() => stop.abort());
    return () => stop.abort();
  }, [path, table, watchable]);
  return query;
}
