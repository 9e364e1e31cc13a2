import { useEffect, useRef, useState } from "preact/hooks";
import { json } from "../api/client";
import { idOf, kubectl, patch, pathOf, type Ref, readYAML } from "../api/kinds";
import { useQuery } from "../api/query";
import type { PlanReport, PlanRequest } from "../api/wire";
import { closeDialog } from "../parts/Dialog";
import { Empty, Loaded } from "../parts/States";
import { Confirm, sameFields } from "./Confirm";
import { draftOf } from "./draft";
import { PlanView } from "./PlanView";
import { UsedByCaution } from "./UsedBy";

/** Makes the browser ask before it closes a tab with unsaved text. */
export function useUnsavedWarning(edited: boolean) {
  useEffect(() => {
    const ask = (event: Event) => edited && event.preventDefault();
    addEventListener("beforeunload", ask);
    return () => removeEventListener("beforeunload", ask);
  }, [edited]);
}

/** Edits as kubectl edit does. Only a text whose plan is on the screen can be applied. */
export function Edit({ of }: { of: Ref }) {
  const [draft] = useState(() => draftOf(of));
  const query = useQuery(idOf(of), (signal) => Promise.all([draft.saved?.before ?? readYAML(of, signal), import("./codemirror.js")]));
  const [before = "", editor] = query.data ?? [];
  const [after = before, setAfter] = useState(draft.saved?.after);
  const [planned, setPlanned] = useState<{ text: string; plan: PlanReport }>();
  const parent = useRef<HTMLDivElement>(null);
  useEffect(() => {
    if (!parent.current) return;
    return editor?.mount(parent.current, draft.saved?.after ?? before, (text) => {
      setAfter(text);
      draft.save({ before, after: text });
    });
  }, [editor, before, draft]);
  const edited = !!editor && after !== before;
  useUnsavedWarning(edited);

  const seen = planned?.text === after ? planned.plan.objects[0] : undefined;
  const plan = async () => {
    const body: PlanRequest = { objects: [], namespace: of.namespace, edit: { before, after } };
    const answer = await json<PlanReport>("/holt/v1/plan", { body });
    setPlanned({ text: after, plan: answer });
    return answer.objects[0];
  };
  // A patch replaces some lists as a whole, and so could erase what somebody has added since the plan.
  const apply = async () => {
    const object = await plan();
    if (!object?.patch || !sameFields(object, seen))
      throw new Error("The object has changed, so nothing was applied. Review the new plan.");
    await patch(pathOf(of), object.patch.body, object.patch.type);
    draft.drop();
  };
  const close = () => {
    if (edited && !confirm("Discard your changes?")) return;
    draft.drop();
    closeDialog();
  };
  return (
    <Confirm
      verb="Edit"
      of={of}
      shape="large"
      command={kubectl("edit", of)}
      button="Apply"
      plan={edited && plan}
      run={seen?.patch && apply}
      onClose={close}
    >
      <Loaded query={query} height={400}>
        {() => (
          <div class="editor">
            <div class="card" ref={parent} />
            {/* biome-ignore lint/a11y/noNoninteractiveTabindex: the keyboard must be able to scroll a long plan */}
            <section class="stack" aria-label="Plan" aria-live="polite" tabIndex={0}>
              {draft.saved && !planned && <small class="warning">Your unsaved changes were restored. Cancel discards them.</small>}
              {planned && planned.text !== after && <small class="warning">You have edited the YAML since this plan was created.</small>}
              <UsedByCaution of={of}>
                {["configmaps", "secrets"].includes(of.kind.id) &&
                  "Running pods see changes to mounted files after a short delay, but need a restart for environment variables and subPath mounts."}
              </UsedByCaution>
              {planned ? (
                <PlanView plan={planned.plan} />
              ) : (
                <Empty title="Select Plan to preview your changes before you apply them.">
                  <p>The plan shows which fields would change, and which pods would stop or start on each machine.</p>
                </Empty>
              )}
            </section>
          </div>
        )}
      </Loaded>
    </Confirm>
  );
}
