import { podsByNode } from "../api/live";
import type { Plan, PlannedPod } from "../api/wire";
import { byText, count } from "../format";
import { type Cell, Cells, Legend } from "../parts/Cells";
import { Diff } from "../parts/Diff";
import { dotted } from "../parts/Layout";
import { Alert } from "../parts/States";
import { usePages } from "../parts/Table";

/** The answer of holt plan. */
export function PlanView({ plan: { objects, pods, blocked = [], notes = [], incomplete } }: { plan: Plan }) {
  const [nodes, more] = usePages(
    [...Map.groupBy(pods, (pod) => pod.node ?? "")].sort(([a], [b]) => byText(a, b)),
    12,
  );
  const [object] = objects;
  if (!object || object.action === "refused") return <Alert>{object?.reason ?? incomplete}</Alert>;
  const waits = new Set(pods.filter((pod) => pod.action === "wait").map((pod) => pod.reason));
  return (
    <>
      <b>
        {object.action === "unchanged"
          ? "Nothing would change."
          : dotted(count(object.fields?.length ?? 0, "changed field"), effects(pods) || "no pods affected")}
      </b>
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
      {object.warnings?.map((warning) => (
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
