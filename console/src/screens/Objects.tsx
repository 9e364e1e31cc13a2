import { useState } from "preact/hooks";
import { codeOf } from "../api/client";
import { type Kind, kinds } from "../api/kinds";
import { nameOf, namespaceOf, viewer } from "../api/live";
import { type ObjectTable, useTable } from "../api/table";
import { commandLine, matches } from "../format";
import { here, namespace, parameter, toObject } from "../frame/route";
import { Command } from "../parts/Command";
import { Filter, Title } from "../parts/Layout";
import { Empty, Loaded, Skeleton } from "../parts/States";
import { type Column, Table } from "../parts/Table";

const pageSize = 500;

/** The plain browser of one kind. */
export function Objects({ id }: { id: string }) {
  const kind = kinds.value.find((kind) => kind.id === id);
  const own = viewer.value?.namespaces ?? [];
  const scope = namespace.value || (own.length === 1 && own[0]) || "";
  if (!kinds.value.length) return <Skeleton heights={[56, 300]} />;
  return (
    <>
      <Title text={kind?.name ?? id} below={kind && [kind.group, kind.version].filter(Boolean).join("/")}>
        <Filter />
      </Title>
      {!kind ? (
        <Empty title="This resource type does not exist." />
      ) : id === "secrets" && !scope ? (
        <ChooseNamespace />
      ) : (
        <List kind={kind} scope={kind.namespaced ? scope : ""} />
      )}
    </>
  );
}

const ChooseNamespace = () => (
  <Empty title="Choose a namespace.">
    <div class="row">
      {viewer.value?.namespaces.slice(0, 30).map((name) => (
        <a key={name} class="button" href={here({ namespace: name })}>
          {name}
        </a>
      ))}
    </div>
  </Empty>
);

function List({ kind, scope }: { kind: Kind; scope: string }) {
  const [limit, setLimit] = useState(pageSize);
  const query = useTable(kind, scope, limit);
  const everywhere = kind.namespaced && !scope;
  return (
    <div class="stack">
      <Loaded query={query} height={300}>
        {(table) => <Rows kind={kind} scope={scope} table={table} />}
      </Loaded>
      {everywhere && codeOf(query.error) === 403 && <ChooseNamespace />}
      {query.data?.metadata.continue && (
        <button type="button" class="more" onClick={() => setLimit(limit + pageSize)}>
          Showing the first {limit}. Load more
        </button>
      )}
      <Command line={commandLine("kubectl", "get", kind.id, ...(everywhere ? ["-A"] : scope ? ["-n", scope] : []))} />
    </div>
  );
}

function Rows({ kind, scope, table }: { kind: Kind; scope: string; table: ObjectTable }) {
  const rows = (table.rows ?? [])
    .map(({ cells, object }) => ({
      id: `${object?.metadata.namespace ?? scope}/${kind.id}/${object?.metadata.name ?? cells[0]}`,
      cells: cells.map((cell) => (cell && typeof cell === "object" ? JSON.stringify(cell) : String(cell ?? ""))),
    }))
    .filter(({ id, cells }) => matches(parameter("filter"), [namespaceOf(id), nameOf(id), ...cells].join(" ")));
  const columns: Column<(typeof rows)[number]>[] = [{ title: "Name", cell: ({ id }) => <a href={toObject(id)}>{nameOf(id)}</a> }];
  if (kind.namespaced && !scope) columns.push({ title: "Namespace", class: "muted", cell: ({ id }) => namespaceOf(id) });
  for (const [i, { name, type, priority }] of (table.columnDefinitions ?? []).entries()) {
    if (priority || name === "Name") continue;
    columns.push({
      title: name,
      class: type === "integer" ? "number" : name === "Message" ? "wrap" : undefined,
      cell: ({ cells }) => cells[i],
    });
  }
  if (!rows.length)
    return <Empty title={table.rows?.length ? "No objects match the filter." : `No ${kind.resource}${scope && ` in ${scope}`}.`} />;
  return <Table label={kind.name} rows={rows} columns={columns} />;
}
