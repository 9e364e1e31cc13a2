import { LogsButton, UndoButton } from "../actions/Buttons";
import { json, withQuery } from "../api/client";
import { refOf } from "../api/kinds";
import { apps, type Item, kindOf, machines, nameOf, pods, podsByApp } from "../api/live";
import { useQuery } from "../api/query";
import type { Diagnosis, LogExcerpt, Problem } from "../api/wire";
import { count } from "../format";
import { to, toApp, toMachine, toObject } from "../frame/route";
import { isPressing, toneOf, wordsOf } from "../levels";
import { Cause } from "../parts/Cause";
import { LastLines, RecentChanges } from "../parts/Evidence";
import { Icon } from "../parts/Icon";
import { dotted } from "../parts/Layout";
import { usePages } from "../parts/Table";
import { problemRows, subjectOf } from "./problemRows";

/** Only the rows of the first page load log lines, because each costs a diagnosis and a request to a node. */
const pageSize = 6;

export function Problems({ problems, omitted }: { problems: Item<Problem>[]; omitted?: number }) {
  const [shown, more] = usePages(problemRows(problems), pageSize);
  if (!shown.length) return null;
  return (
    <section class="stack" aria-label="Problems">
      <ul class="card findings">
        {shown.map(({ id, problems, folded }, i) =>
          folded ? <FoldedRow key={id} group={problems} /> : <Row key={id} group={problems} withLog={i < pageSize} />,
        )}
      </ul>
      {more || (!!omitted && <small>{count(omitted, "more problem")} not shown. Choose a namespace to see them.</small>)}
    </section>
  );
}

/** Links to the problem's app, machine or object. An object of an unknown kind gets no link. */
function SubjectLink({ problem }: { problem: Problem }) {
  const id = subjectOf(problem);
  const name = nameOf(id);
  if (problem.app) return <a href={toApp(problem.app)}>{name}</a>;
  if (/^\/(node|server)\//.test(id) && machines.value.has(name)) return <a href={toMachine(name)}>{name}</a>;
  if (refOf(id)) return <a href={toObject(id)}>{name}</a>;
  return problem.namespace ? <b>{name}</b> : <a href={to("/machines")}>{name}</a>;
}

/** The kind without its group. Problems of the whole cluster have no kind. */
const kindWord = (problem: Problem) => (problem.object.includes("/") ? (kindOf(subjectOf(problem)).split(".")[0] ?? "") : "");

function Row({ group, withLog }: { group: Item<Problem>[]; withLog: boolean }) {
  const [worst] = group;
  if (!worst) return null;
  const id = subjectOf(worst);
  const first = group.find((problem) => id.endsWith(`/${problem.object}`) && problem.level === worst.level) ?? worst;
  const ref = first.app ? refOf(id) : undefined;
  const culprit = first.chain?.at(-1) ?? first.object;
  const elsewhere = !id.endsWith(`/${culprit}`) && !culprit.startsWith("pod/");
  const others = group.filter((problem) => problem !== first);
  const tone = isPressing(first) ? toneOf(first.level) : "muted";
  // The pods of a failed Job may be gone, but the nodes still have their logs.
  const hasLogs = first.log || kindOf(id).endsWith("job") || (!elsewhere && podsByApp.value.get(id)?.some((pod) => pod.node));
  const suspended = apps.value.get(id)?.suspended;
  return (
    <li data-row>
      <Icon name={tone === "error" || tone === "warning" ? tone : "note"} />
      <div class="subject">
        <SubjectLink problem={first} />
        <small>{dotted(kindWord(first), first.namespace, suspended && "suspended")}</small>
      </div>
      <div class="cause">
        {(!first.advisory || first.symptom) && (
          <p class="symptom">
            {!first.advisory && <b class={tone}>{wordsOf(first.level)}</b>}
            {!first.advisory && first.symptom && " · "}
            {first.symptom}
          </p>
        )}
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
        <RecentChanges changes={first.changes} namespace={first.namespace} subject={`${kindOf(id)}/${nameOf(id)}`} />
        {withLog && first.log && <ProblemLog problem={first} log={first.log} />}
      </div>
      {ref && (
        <div class="row">
          {hasLogs && <LogsButton of={ref} />}
          {first.changes?.some((change) => change.rollout) && <UndoButton of={ref} />}
        </div>
      )}
    </li>
  );
}

/** The stream names the log, and the diagnosis has its lines. They load again when the container has restarted. */
function ProblemLog({ problem: { object, namespace }, log }: { problem: Problem; log: LogExcerpt }) {
  const [kind, name] = object.split("/");
  const path = withQuery("/holt/v1/diagnosis", { kind, namespace, name });
  const restarts = pods.value.get(`${namespace}/${log.pod}`)?.restarts;
  const { data, error } = useQuery(path, (signal) => json<Diagnosis>(path, { signal }), {
    every: 60_000,
    on: [log.pod, log.container, restarts],
  });
  const logs = data?.findings?.flatMap((finding) => (finding.log?.lines ? [finding.log] : [])) ?? [];
  return error ? null : <LastLines log={logs.find(({ pod }) => pod === log.pod) ?? logs[0]} />;
}

function FoldedRow({ group }: { group: Item<Problem>[] }) {
  const [first] = group;
  const [shown, more] = usePages(group, 20);
  if (!first) return null;
  const kinds = new Set(group.map((problem) => kindWord(problem).replace(/^(node|server)$/, "machine")));
  const [kind] = kinds;
  const names = [...new Set(group.map((problem) => `${problem.namespace}/${nameOf(subjectOf(problem))}`))];
  const noun = kinds.size === 1 && kind && !/[sy]$/.test(kind) ? kind : "object";
  return (
    <li>
      <Icon name="note" />
      <div class="subject">
        <b>{count(names.length, noun)}</b>
        <small>{names.slice(0, 2).map(nameOf).join(", ") + (names.length > 2 ? ", …" : "")}</small>
      </div>
      <div class="cause">
        <Cause cause={first.cause} next={first.next} />
        <details>
          <summary>Show each one</summary>
          <div class="stack">
            {shown.map((problem) => (
              <div key={problem.id}>
                <span class="link">
                  <SubjectLink problem={problem} />
                </span>{" "}
                <small>{problem.namespace}</small>
                <Cause cause={problem.cause} command={problem.command} />
              </div>
            ))}
            {more}
          </div>
        </details>
      </div>
    </li>
  );
}
