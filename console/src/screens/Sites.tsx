import { hasHistory, latest, useCharts } from "../api/history";
import { forbidden, type Item, nameOf, namespaceOf, now, sites, sorted } from "../api/live";
import type { Charts, Site } from "../api/wire";
import { count, date, day, duration, known, matches, percent, quantile } from "../format";
import { here, parameter, toApp, toObject } from "../frame/route";
import { ChartRange, ChartRow, range, Sparkline } from "../parts/Chart";
import { Command } from "../parts/Command";
import { dotted, Filter, Title } from "../parts/Layout";
import { Empty, Forbidden, NoHistory, Stale } from "../parts/States";
import { type Column, Table, usePages } from "../parts/Table";
import { Outside } from "../parts/Text";

export function Sites() {
  const all = sorted(sites);
  const open = parameter("site");
  const [page, more] = usePages(
    all.filter((site) => matches(parameter("filter"), site.id)),
    50,
  );
  const rows = all.filter((site) => site.id === open || page.includes(site));
  const { data: charts, error } = useCharts(rows.map((site) => `site/${site.id}`));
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
  return (
    <>
      <Title text="Sites" below={all.length > 0 && dotted(count(all.length, "host"), troubled && `${troubled} with a problem`)}>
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
            columns={[
              { title: "Host", class: "wrap", cell: host },
              ...trafficColumns("site", charts),
              { title: "Certificate", class: "number wide", cell: (site) => <Certificate site={site} /> },
            ]}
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
  const errors = ({ id }: { id: string }) => {
    const requests = value(id, "requests");
    const part = requests ? (value(id, "errors") ?? 0) / requests : undefined;
    return <span class={part && part >= 0.01 ? "error" : undefined}>{known(percent, part)}</span>;
  };
  return [
    { title: "Requests", class: "number", cell: ({ id }) => <Sparkline charts={charts} subject={`${kind}/${id}`} metric="requests" /> },
    { title: "Errors", class: "number", cell: errors },
    { title: "Latency (p95)", class: "number wide", cell: ({ id }) => known(quantile, value(id, "p95")) },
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
  const [rows, more] = usePages(
    [...paths].map(([id, routes]) => ({ id, routes, ...routes[0] })),
    50,
  );
  const charts = useCharts([subject, ...rows.map((route) => `route/${route.id}`)], range());
  const link = (object = "") => toObject(`${namespaceOf(site.id)}/${object}`);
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
      <Table
        label="Routes"
        rows={rows}
        columns={[
          {
            title: "Path",
            cell: ({ object, path }) => (
              <a href={link(object)}>
                {path} <small class="wide">{object}</small>
              </a>
            ),
          },
          {
            title: "Service",
            class: "wrap",
            cell: ({ routes }) =>
              routes.map(
                ({ service, app, endpoints }) =>
                  service && (
                    <div key={service}>
                      <a href={app ? toApp(app) : link(`service/${service}`)}>{service}</a>{" "}
                      <small class={endpoints ? undefined : "error"}>{endpoints} ready</small>
                    </div>
                  ),
              ),
          },
          ...trafficColumns("route", charts.data),
        ]}
      />
      {more}
    </div>
  );
}
