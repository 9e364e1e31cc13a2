import { hasHistory, latest, maxSubjects, useCharts } from "../api/history";
import { forbidden, type Item, nameOf, namespaceOf, now, sites, sorted } from "../api/live";
import type { Charts, Site } from "../api/wire";
import { count, date, day, duration, known, matches, percent, quantile } from "../format";
import { here, parameter, toApp, toObject } from "../frame/route";
import { ChartRange, ChartRow, range, Sparkline } from "../parts/Chart";
import { Command } from "../parts/Command";
import { dotted, Filter, Title } from "../parts/Layout";
import { Empty, Forbidden, NoHistory, Stale } from "../parts/States";
import { type Column, ordered, Table, usePages } from "../parts/Table";
import { Outside } from "../parts/Text";

export function Sites() {
  const all = sorted(sites);
  const open = parameter("site");
  const found = all.filter((site) => site.id === open || matches(parameter("filter"), site.id));
  // Sorting by traffic needs the charts of all hosts. If one request cannot load them all, only the visible rows get charts.
  const few = found.length <= maxSubjects;
  const ofAll = useCharts(few ? found.map((site) => `site/${site.id}`) : []);
  const troubled = all.filter((site) => site.problem).length;
  const host = (site: Item<Site>) => (
    <>
      <a class="unfold" href={here({ site: site.id !== open && site.id })} aria-expanded={site.id === open}>
        {nameOf(site.id) === "*" ? "Any host" : nameOf(site.id)}
      </a>{" "}
      <small class="wide">{namespaceOf(site.id)}</small>
      {site.problem && <small class="error reason">{site.problem}</small>}
    </>
  );
  const columnsWith = (charts: Charts | undefined): Column<Item<Site>>[] => [
    { title: "Host", class: "wrap", value: (site) => nameOf(site.id), cell: host },
    ...trafficColumns("site", charts).map((column) => (few ? column : { ...column, value: undefined })),
    { title: "Certificate", class: "number wide", value: (site) => site.certificateExpires, cell: (site) => <Certificate site={site} /> },
  ];
  const inOrder = ordered(found, columnsWith(ofAll.data), "sort");
  const [page, more] = usePages(inOrder, 50);
  const rows = inOrder.filter((site) => site.id === open || page.includes(site));
  const ofVisible = useCharts(few ? [] : rows.map((site) => `site/${site.id}`));
  const { data: charts, error } = few ? ofAll : ofVisible;
  return (
    <>
      <Title text="Sites" below={all.length > 0 && dotted(count(all.length, "host"), troubled && count(troubled, "problem"))}>
        <Filter />
      </Title>
      {forbidden("sites") ? (
        <Forbidden resource="ingresses or httproutes" />
      ) : !all.length ? (
        <Empty title="No sites yet.">
          <p>Create an Ingress or a Gateway to expose a Service at a hostname.</p>
          <Command line="kubectl create ingress web --rule='example.com/*=web:80'" />
        </Empty>
      ) : !rows.length ? (
        <Empty title="No hosts match the filter." />
      ) : (
        <div class="stack">
          <Table
            label="Sites"
            rows={rows}
            below={(site) => site.id === open && <Routes site={site} />}
            columns={columnsWith(charts)}
            sortedBy="sort"
          />
          {more}
          <Stale error={error} />
          {!open && charts?.notes?.map((note) => <small key={note}>{note}</small>)}
          {!hasHistory() && !open && <NoHistory />}
        </div>
      )}
    </>
  );
}

function trafficColumns(kind: "site" | "route", charts: Charts | undefined): Column<{ id: string }>[] {
  const value = (id: string, metric: string) => latest(charts, `${kind}/${id}`, metric);
  const errorShare = ({ id }: { id: string }) => {
    const requests = value(id, "requests");
    return requests ? (value(id, "errors") ?? 0) / requests : undefined;
  };
  const errors = (row: { id: string }) => {
    const part = errorShare(row);
    return <span class={part && part >= 0.01 ? "error" : undefined}>{known(percent, part)}</span>;
  };
  return [
    {
      title: "Requests",
      value: ({ id }) => value(id, "requests"),
      class: "number",
      cell: ({ id }) => <Sparkline charts={charts} subject={`${kind}/${id}`} metric="requests" value={value(id, "requests")} />,
    },
    { title: "Errors", value: errorShare, class: "number", cell: errors },
    {
      title: "Latency (p95)",
      value: ({ id }) => value(id, "p95"),
      class: "number wide",
      cell: ({ id }) => known(quantile, value(id, "p95")),
    },
  ];
}

function Certificate({ site: { certificateExpires } }: { site: Site }) {
  if (!certificateExpires) return <span class="muted">none</span>;
  const left = Date.parse(certificateExpires) - now.value;
  return (
    <span class={left < 0 ? "error" : left < 14 * day ? "warning" : undefined} title={date(certificateExpires)}>
      {left < 0 ? "expired" : `${duration(left)} left`}
    </span>
  );
}

function Routes({ site }: { site: Item<Site> }) {
  const subject = `site/${site.id}`;
  const paths = Map.groupBy(site.routes, (route) => `${site.id}/${route.object}/${route.path}`); // a path may have several backends
  const all = [...paths].map(([id, routes]) => ({ id, routes, ...routes[0] }));
  const charts = useCharts([subject, ...all.map((route) => `route/${route.id}`)], range());
  const link = (object = "") => toObject(`${namespaceOf(site.id)}/${object}`);
  const columns: Column<(typeof all)[number]>[] = [
    {
      title: "Path",
      value: ({ label }) => label,
      cell: ({ object, label }) => (
        <a href={link(object)}>
          {label} <small class="wide">{object}</small>
        </a>
      ),
    },
    {
      title: "Service",
      value: ({ service }) => service,
      class: "wrap",
      cell: ({ routes }) =>
        routes.map(
          ({ service, app, endpoints, asleep }) =>
            service && (
              <div key={service}>
                <a href={app ? toApp(app) : link(`service/${service}`)}>{service}</a>{" "}
                <small class={endpoints || asleep ? undefined : "error"}>{asleep ? "asleep" : `${endpoints} ready`}</small>
              </div>
            ),
        ),
    },
    ...trafficColumns("route", charts.data),
  ];
  const [rows, more] = usePages(ordered(all, columns, "sort-routes"), 50);
  return (
    <div class="stack">
      <div class="heading">
        <span class="row">
          {site.url && <Outside url={site.url} />}{" "}
          <small>
            Certificate: <Certificate site={site} />
          </small>
        </span>
        <ChartRange charts={charts.data} />
      </div>
      <ChartRow query={charts} lines={(["requests", "errors", "p95"] as const).map((metric) => ({ subject, metric }))} />
      <Table label="Routes" sortedBy="sort-routes" rows={rows} columns={columns} />
      {more}
    </div>
  );
}
