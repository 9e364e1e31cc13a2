import { useEffect, useRef, useState } from "preact/hooks";
import { json } from "../api/client";
import { idOf, kubectl, patch, pathOf, type Ref, readYAML } from "../api/kinds";
import { useQuery } from "../api/query";
import type { Plan, PlanRequest } from "../api/wire";
import { closeDialog } from "../parts/Dialog";
import { Empty, Loaded } from "../parts/States";
import { Confirm } from "./Confirm";
import { PlanView } from "./PlanView";

/** Edits as kubectl edit does. Only a text whose plan is on the screen can be applied. */
export function Edit({ of }: { of: Ref }) {
  const query = useQuery(idOf(of), (signal) => Promise.all([readYAML(of, signal), import("./codemirror.js")]));
  const [before = "", editor] = query.data ?? [];
  const [after = before, setAfter] = useState<string>();
  const [planned, setPlanned] = useState<{ text: string; plan: Plan }>();
  const parent = useRef<HTMLDivElement>(null);
  useEffect(() => (parent.current ? editor?.mount(parent.current, before, setAfter) : undefined), [editor, before]);
  const edited = after !== before;
  useEffect(() => {
    const ask = (event: Event) => edited && event.preventDefault();
    addEventListener("beforeunload", ask);
    return () => removeEventListener("beforeunload", ask);
  }, [edited]);

  const current = planned?.text === after;
  const change = current ? planned.plan.objects[0]?.patch : undefined;
  const plan = async (signal: AbortSignal) => {
    const body: PlanRequest = { objects: [], namespace: of.namespace, edit: { before, after } };
    setPlanned({ text: after, plan: await json<Plan>("/holt/v1/plan", { body, signal }) });
    return "open";
  };
  return (
    <Confirm
      verb="Edit"
      of={of}
      shape="large"
      command={kubectl("edit", of)}
      button={change ? "Apply" : "Plan"}
      run={edited && (change ? () => patch(pathOf(of), change.body, change.type) : plan)}
      onClose={() => (!edited || confirm("Discard your edit?")) && closeDialog()}
    >
      <Loaded query={query} height={400}>
        {() => (
          <div class="editor">
            <div class="card" ref={parent} />
            {/* biome-ignore lint/a11y/noNoninteractiveTabindex: the keyboard must be able to scroll a long plan */}
            <section class="stack" aria-label="Plan" aria-live="polite" tabIndex={0}>
              {planned && !current && <small class="warning">The text has changed since this plan.</small>}
              {planned ? (
                <PlanView plan={planned.plan} />
              ) : (
                <Empty title="Nothing changes before you have seen the plan.">
                  <p>The plan shows the changed fields, and which pods would end and start on which machines.</p>
                </Empty>
              )}
            </section>
          </div>
        )}
      </Loaded>
    </Confirm>
  );
}
