import { LogsButton, UndoButton } from "../actions/Buttons";
import { refOf } from "../api/kinds";
import { type Item, kindOf, machines, nameOf, podsByApp } from "../api/live";
import type { Change, Problem } from "../api/wire";
import { byText, count } from "../format";
import { to, toApp, toMachine, toObject } from "../frame/route";
import { Cause } from "../parts/Cause";
import { markOf, toChange } from "../parts/ChangeList";
import { Icon } from "../parts/Icon";
import { dotted } from "../parts/Layout";
import { usePages } from "../parts/Table";
import { Ago } from "../parts/Text";

interface Props {
  problems: Item<Problem>[];
  /** The newest first. An app's last edit is often the cause. */
  edits?: Change[];
  omitted?: number;
}

/** One row for each app or other object, with the errors first. */
export function Problems({ problems, edits, omitted }: Props) {
  const groups = Map.groupBy(
    problems.toSorted((a, b) => byText(a.severity, b.severity)),
    (p) => p.app ?? `${p.namespace ?? ""}/${p.object}`,
  );
  const [shown, more] = usePages([...groups], 6);
  if (!shown.length) return null;
  return (
    <section class="stack" aria-label="Problems">
      <ul class="card findings">
        {shown.map(([id, group]) => (
          <Row key={id} id={id} group={group} edits={edits} />
        ))}
      </ul>
      {more || (!!omitted && <small>{count(omitted, "more problem")} not shown. Choose a namespace to see them.</small>)}
    </section>
  );
}

function address(id: string, app: string | undefined): string {
  if (app) return toApp(app);
  if (/^\/(node|server)\//.test(id) && machines.value.has(nameOf(id))) return toMachine(nameOf(id));
  return refOf(id) ? toObject(id) : to("/machines");
}

function Row({ id, group, edits }: { id: string; group: Item<Problem>[]; edits?: Change[] }) {
  const first = group.find((problem) => id.endsWith(`/${problem.object}`) && problem.severity === group[0]?.severity) ?? group[0];
  if (!first) return null;
  const ref = first.app ? refOf(id) : undefined;
  const culprit = first.chain?.at(-1) ?? first.object;
  const elsewhere = !id.endsWith(`/${culprit}`) && !culprit.startsWith("pod/");
  const edit = edits?.find(
    ({ app, kind, namespace, name }) => app === id || (namespace === first.namespace && `${kind}/${name}` === culprit),
  );
  const others = group.filter((problem) => problem !== first);
  return (
    <li data-row>
      <Icon name={first.severity} />
      <div class="subject">
        <a href={address(id, first.app)}>{nameOf(id)}</a>
        <small>{dotted(first.object.includes("/") && kindOf(id), first.namespace)}</small>
      </div>
      <div class="cause">
        <Cause
          chain={elsewhere ? [culprit] : undefined}
          cause={first.cause}
          next={first.next}
          command={first.app ? undefined : first.command}
        />
        {others.slice(0, 2).map((other) => (
          <small key={other.id}>
            {other.object}: {other.cause}
          </small>
        ))}
        {others.length > 2 && <small>and {others.length - 2} more</small>}
        {edit && edit.type !== "created" && (
          <a class="change" href={toChange(edit)}>
            <i class={markOf(edit)} />
            <span>
              {edit.summary}{" "}
              <small>
                <Ago time={edit.time} />
              </small>
            </span>
          </a>
        )}
      </div>
      {ref && (
        <div class="row">
          {!elsewhere && podsByApp.value.get(id)?.some((pod) => pod.node) && <LogsButton of={ref} />}
          {edit?.type === "rollout" && <UndoButton of={ref} />}
        </div>
      )}
    </li>
  );
}
