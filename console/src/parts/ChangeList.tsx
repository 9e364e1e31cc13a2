import { hasHistory } from "../api/history";
import { forbidden, nameOf } from "../api/live";
import type { Query } from "../api/query";
import type { Change, HistoryPage } from "../api/wire";
import { date } from "../format";
import { here } from "../frame/route";
import { fold } from "./fold";
import { dotted } from "./Layout";
import { Empty, Loaded, NoHistory } from "./States";
import { type Column, Table, usePages } from "./Table";
import { Ago, PodName } from "./Text";

export const toChange = (change: Change) => here({ change: change.id, object: "" });

export const markOf = (change: Change) => `mark ${change.type} ${change.severity ?? ""}`;

/** Shows the user first. The author is only the name that the client gave its tool. */
const By = ({ change: { user, author } }: { change: Change }) => (
  <>
    {user} {author && <small>via {author}</small>}
  </>
);

const when: Column<Change> = { title: "When", class: "muted", cell: (change) => <Ago time={change.time} /> };
const object: Column<Change> = {
  title: "Object",
  cell: (change) => (
    <>
      <PodName name={change.name} app={nameOf(change.app ?? "")} /> <small class="wide">{dotted(change.kind, change.namespace)}</small>
    </>
  ),
};
const summary: Column<Change & { times: number }> = {
  title: "Change",
  class: "wrap",
  cell: (change) => (
    <a class="change" href={toChange(change)}>
      <i class={markOf(change)} />
      <span>
        {change.summary} {change.times > 1 && <small>{change.times} times</small>}
      </span>
    </a>
  ),
};
const by: Column<Change> = { title: "By", class: "muted wide", cell: (change) => <By change={change} /> };

interface Props {
  query: Query<HistoryPage>;
  size: number;
  /** All changes are of one object. */
  single?: boolean;
  /** The list has no further pages. */
  brief?: boolean;
  keep?(change: Change): boolean;
}

export function ChangeList({ query, size, single, brief, keep = () => true }: Props) {
  const [rows, more] = usePages(fold(query.data?.changes.filter(keep) ?? []), size);
  if (!hasHistory()) return <NoHistory />;
  return (
    <Loaded query={query}>
      {({ begins }) =>
        rows.length ? (
          <>
            <Table label="Changes" rows={rows} columns={single ? [when, summary, by] : [when, object, summary, by]} />
            {!brief && more}
          </>
        ) : (
          <Empty title={forbidden("report") ? "No changes to objects that you have permission to list." : "No changes."}>
            <p>History goes back to {date(begins)}.</p>
          </Empty>
        )
      }
    </Loaded>
  );
}
