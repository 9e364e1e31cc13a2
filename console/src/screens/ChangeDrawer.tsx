import { json, withQuery } from "../api/client";
import { nameOf } from "../api/live";
import { useQuery } from "../api/query";
import type { Change, HistoryPage } from "../api/wire";
import { commandLine, date } from "../format";
import { go, here, toApp, toMachine, toObject } from "../frame/route";
import { Command } from "../parts/Command";
import { Dialog } from "../parts/Dialog";
import { Diff } from "../parts/Diff";
import { Facts } from "../parts/Layout";
import { Empty, Loaded } from "../parts/States";
import { Ago } from "../parts/Text";

export function ChangeDrawer({ id }: { id: string }) {
  const query = useQuery(id, (signal) => json<HistoryPage>(withQuery("/holt/v1/history/changes", { id, fields: true }), { signal }));
  return (
    <Dialog title="Change" shape="drawer" onClose={() => go(here({ change: "" }))}>
      <Loaded query={query}>
        {({ changes: [change], begins }) =>
          change ? (
            <Details change={change} />
          ) : (
            <Empty title="This change was not found in the history that you can access.">
              <p>History goes back to {date(begins)}.</p>
            </Empty>
          )
        }
      </Loaded>
    </Dialog>
  );
}

const Details = ({
  change: { summary, time, kind, resource, namespace = "", name, app, node, user, author, fields },
}: {
  change: Change;
}) => (
  <>
    <p>
      <b>{summary}</b>
    </p>
    <Facts
      of={{
        Object: (
          <a class="link" href={toObject(`${namespace}/${resource}/${name}`)}>
            {kind}/{name}
          </a>
        ),
        Namespace: namespace,
        App: app && (
          <a class="link" href={toApp(app)}>
            {nameOf(app)}
          </a>
        ),
        Machine: node && (
          <a class="link" href={toMachine(node)}>
            {node}
          </a>
        ),
        When: (
          <>
            {date(time)}, <Ago time={time} />
          </>
        ),
        By: user,
        Via: author,
      }}
    />
    <Diff fields={fields} />
    <Command line={commandLine("holt", "history", `${resource}/${name}`, ...(namespace ? ["-n", namespace] : []))} />
  </>
);
