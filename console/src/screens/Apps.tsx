import { useCharts } from "../api/history";
import { apps, forbidden, type Item, kindOf, nameOf, namespaceOf, podsByApp, sorted, troubledApps } from "../api/live";
import type { App } from "../api/wire";
import { imageTag, matches } from "../format";
import { parameter, toApp } from "../frame/route";
import { Cells } from "../parts/Cells";
import { Sparkline } from "../parts/Chart";
import { Command } from "../parts/Command";
import { dotted, Filter, Title } from "../parts/Layout";
import { Empty, Forbidden, OmittedPods } from "../parts/States";
import { Table, usePages } from "../parts/Table";
import { Ago } from "../parts/Text";

const tones = { healthy: "healthy", idle: "muted", progressing: "accent", degraded: "warning", down: "error", "has a problem": "warning" };

/** An app's pods may be healthy while its Service or its route is not. */
const healthOf = ({ id, health }: Item<App>) => (health === "healthy" && troubledApps.value.has(id) ? "has a problem" : health);

export const Health = ({ app }: { app: Item<App> }) => <small class={`dot ${tones[healthOf(app)]}`}>{healthOf(app)}</small>;

export function Apps() {
  const all = sorted(apps);
  const found = all.filter((app) => matches(parameter("filter"), [app.id, healthOf(app), app.hosts, app.images].join(" ")));
  const counts = [...Map.groupBy(all, healthOf)].sort().map(([health, group]) => `${group.length} ${health.replace("has", "with")}`);
  return (
    <>
      <Title text="Apps" below={dotted(...counts)}>
        <Filter />
      </Title>
      {all.length && !found.length ? <Empty title="No apps match the filter." /> : <AppTable apps={found} />}
    </>
  );
}

const firstOf = (list: string[] = []) => (
  <>
    {list[0]} {list.length > 1 && <small>+{list.length - 1}</small>}
  </>
);

export const AppLink = ({ id }: { id: string }) => (
  <>
    <a href={toApp(id)} title={kindOf(id)}>
      {nameOf(id)}
    </a>{" "}
    <small>{namespaceOf(id)}</small>
  </>
);

export function AppTable({ apps }: { apps: Item<App>[] }) {
  const [rows, more] = usePages(apps, 50);
  const charts = useCharts(rows.map((app) => `app/${app.id}`)).data;
  const use = (metric: "cpu" | "memory") => (app: Item<App>) => (
    <Sparkline charts={charts} subject={`app/${app.id}`} metric={metric} value={app[metric]?.used} />
  );
  if (forbidden("apps")) return <Forbidden resource="pods or workloads" />;
  if (!apps.length)
    return (
      <Empty title="No apps yet.">
        <Command line="kubectl create deployment web --image=nginx" />
      </Empty>
    );
  return (
    <div class="stack">
      <Table
        label="Apps"
        rows={rows}
        columns={[
          { title: "App", cell: (app) => <AppLink id={app.id} /> },
          {
            title: "Pods",
            cell: (app) => (
              <div class="row">
                <Cells pods={podsByApp.value.get(app.id)} limit={8} />
                {healthOf(app) !== "healthy" && <small class={tones[healthOf(app)]}>{healthOf(app)}</small>}
              </div>
            ),
          },
          { title: "Host", class: "wide", cell: (app) => firstOf(app.hosts) },
          { title: "Image", class: "wide muted", cell: (app) => firstOf(app.images.map(imageTag)) },
          { title: "CPU", class: "wide number", cell: use("cpu") },
          { title: "Memory", class: "number", cell: use("memory") },
          { title: "Changed", class: "wide number muted", cell: (app) => <Ago time={app.changed} /> },
        ]}
      />
      {more}
      <OmittedPods />
    </div>
  );
}
