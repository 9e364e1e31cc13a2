import { podsByNode } from "../api/live";
import type { PlannedObject, PlannedPod, PlanReport } from "../api/wire";
import { byText, count } from "../format";
import { type Cell, Cells, Legend } from "../parts/Cells";
import { Diff } from "../parts/Diff";
import { dotted } from "../parts/Layout";
import { Alert } from "../parts/States";
import { usePages } from "../parts/Table";

export const plannedLabel = ({ kind, name }: PlannedObject) => `${kind.toLowerCase()}/${name}`;

/** The answer of holt plan, for one edited object or for several new ones. */
export function PlanView({ plan: { objects, pods, blocked = [], notes = [], incomplete } }: { plan: PlanReport }) {
  const [nodes, more] = usePages(
    [...Map.groupBy(pods, (pod) => pod.node ?? "")].sort(([a], [b]) => byText(a, b)),
    12,
  );
  const [object] = objects;
  if (!object) return <Alert>{incomplete}</Alert>;
  const rejected = objects.filter(({ action }) => action === "refused");
  if (rejected.length)
    return (
      <>
        {rejected.map((each) => (
          <Alert key={plannedLabel(each)}>
            {objects.length > 1 && each.name && `${plannedLabel(each)}: `}
            {each.reason}
          </Alert>
        ))}
      </>
    );
  const created = objects.filter(({ action }) => action === "create");
  const what = created.length ? count(created.length, "new object") : count(object.fields?.length ?? 0, "changed field");
  const waits = new Set(pods.filter((pod) => pod.action === "wait").map((pod) => pod.reason));
  return (
    <>
      <b>{object.action === "unchanged" ? "Nothing would change." : dotted(what, effects(pods) || "no pods start or stop")}</b>
      {created.map((each) => (
        <p key={`${each.namespace}/${plannedLabel(each)}`}>
          {plannedLabel(each)} <small>{each.namespace && `in ${each.namespace}`}</small>
        </p>
      ))}
      <Diff fields={object.fields} />
      {[...waits].map((reason) => (
        <Alert key={reason}>A pod would stay pending: {reason}</Alert>
      ))}
      {blocked.map(({ kind, name, reason }) => (
        <Alert key={kind + name}>
          {kind} {name}: {reason}
        </Alert>
      ))}
      {incomplete && <Alert>The plan is incomplete: {incomplete}</Alert>}
      {[...new Set(objects.flatMap(({ warnings = [] }) => warnings))].map((warning) => (
        <p key={warning} class="warning">
          {warning}
        </p>
      ))}
      {nodes.map(([node, planned]) => (
        <div key={node} class="machine card">
          <div class="heading">
            <b>{node || "Unscheduled"}</b>
            <small>{effects(planned)}</small>
          </div>
          <Cells pods={cells(node, planned)} />
        </div>
      ))}
      {more}
      <Legend pods={nodes.flatMap(([node, planned]) => cells(node, planned))} />
      {notes.map((note) => (
        <small key={note}>{note}</small>
      ))}
    </>
  );
}

function effects(pods: PlannedPod[]): string {
  const verbs = Map.groupBy(pods, ({ action }) =>
    action === "create" || action === "place" ? "start" : action === "end" ? "stop" : action,
  );
  return [...verbs].map(([verb, { length }]) => `${count(length, "pod")} ${verb}${length > 1 ? "" : "s"}`).join(", ");
}

/** The node's present pods, with the plan drawn on them. */
function cells(node: string, planned: PlannedPod[]): Cell[] {
  const touched = new Set(planned.map((pod) => `${pod.namespace}/${pod.name}`));
  return [
    ...(podsByNode.value.get(node) ?? []).filter((pod) => !touched.has(pod.id)),
    ...planned.map(
      ({ name, action }, i): Cell => ({
        id: `${i}/${name}`,
        app: `~${action}`,
        state: action === "end" ? "ending" : action === "wait" ? "waiting" : "planned",
      }),
    ),
  ];
}
