import { useEffect, useRef, useState } from "preact/hooks";
import { json, messageOf, request } from "../api/client";
import { type Kind, kindNamed } from "../api/kinds";
import { disconnected, viewer } from "../api/live";
import { useQuery } from "../api/query";
import { may } from "../api/rights";
import { appKinds, type PlannedObject, type PlanReport, type PlanRequest } from "../api/wire";
import { commandLine } from "../format";
import { namespace as chosenNamespace, go, toApp, toObject } from "../frame/route";
import { closeDialog, show } from "../parts/Dialog";
import { Empty, Loaded } from "../parts/States";
import { Confirm } from "./Confirm";
import { useUnsavedWarning } from "./Edit";
import { PlanView, plannedLabel } from "./PlanView";
import { templateKinds, templateOf } from "./templates";

/** The namespace for objects whose YAML names none. */
function targetNamespace(): string {
  const own = viewer.value?.namespaces ?? [];
  return chosenNamespace.value || (own.includes("default") ? "default" : (own[0] ?? "default"));
}

/** Offers to create an object, starting from the template of the first of these kinds that the user may create. */
export function CreateButton({ kinds }: { kinds: string[] }) {
  const namespace = targetNamespace();
  const kind = kinds
    .flatMap((id) => kindNamed(id) ?? [])
    .find((kind) => kind.verbs.includes("create") && may("create", { kind, namespace: kind.namespaced ? namespace : "", name: "" }));
  if (!kind) return null;
  return (
    <button type="button" disabled={!!disconnected.value} onClick={() => show(<Create first={kind} namespace={namespace} />)}>
      Create…
    </button>
  );
}

/** Sends the plan's requests in order. They are POSTs, so the API rejects a name that has been taken since the plan. */
async function createAll(objects: PlannedObject[]) {
  const created: string[] = [];
  for (const object of objects) {
    try {
      if (object.post)
        await request(`${object.post.path}?fieldManager=holt-console&fieldValidation=Strict`, { method: "POST", body: object.post.body });
    } catch (error) {
      const done = created.length ? ` Already created: ${created.join(", ")}. Remove those from the YAML before you try again.` : "";
      throw new Error(`Could not create ${plannedLabel(object)}: ${messageOf(error).replace(/\.$/, "")}.${done}`);
    }
    created.push(plannedLabel(object));
  }
}

function addressOf({ kind, namespace = "", name, post }: PlannedObject): string {
  const [, root, group, ...rest] = post?.path.split("/") ?? [];
  const resource = root === "api" ? rest.at(-1) : `${rest.at(-1)}.${group}`;
  const word = kind.toLowerCase();
  const isApp = appKinds.includes(word) && kindNamed(word)?.id === resource;
  const inScope = !chosenNamespace.value || chosenNamespace.value === namespace;
  return isApp && inScope ? toApp(`${namespace}/${word}/${name}`) : toObject(`${namespace}/${resource}/${name}`);
}

/** Creates objects as kubectl create does. Only a text whose plan is on the screen can be sent. */
function Create({ first, namespace }: { first: Kind; namespace: string }) {
  const query = useQuery("editor", () => import("./codemirror.js"));
  const editor = query.data;
  const [kind, setKind] = useState(first);
  const template = templateOf(kind, namespace);
  const [text, setText] = useState(template);
  const [planned, setPlanned] = useState<{ text: string; plan: PlanReport }>();
  const parent = useRef<HTMLDivElement>(null);
  useEffect(() => (parent.current ? editor?.mount(parent.current, template, setText) : undefined), [editor, template]);
  const edited = text !== template;
  useUnsavedWarning(edited);

  const mayDiscard = () => !edited || confirm("Discard your changes?");
  const choose = (select: HTMLSelectElement) => {
    const next = kindNamed(select.value);
    if (!next || !mayDiscard()) {
      select.value = kind.id;
      return;
    }
    setKind(next);
    setText(templateOf(next, namespace));
    setPlanned(undefined);
  };
  const plan = async () => {
    const body: PlanRequest = { objects: [], namespace, create: text };
    const answer = await json<PlanReport>("/holt/v1/plan", { body });
    if (!answer.objects.length && !answer.incomplete) throw new Error("The text has no object. Enter a manifest first.");
    setPlanned({ text, plan: answer });
  };
  const objects = planned?.text === text && !planned.plan.incomplete ? planned.plan.objects : [];
  const create = async () => {
    await createAll(objects);
    if (objects[0]) go(addressOf(objects[0]));
  };
  return (
    <Confirm
      verb="Create"
      shape="large"
      command={commandLine("kubectl", "create", "-n", namespace, "-f", "FILE")}
      plan={!!editor && plan}
      run={objects.length > 0 && objects.every((object) => object.post) && create}
      onClose={() => mayDiscard() && closeDialog()}
    >
      <div class="row">
        <select aria-label="Template" value={kind.id} onChange={(event) => choose(event.currentTarget)}>
          {[...new Set([first.id, ...templateKinds])].map((id) => (
            <option key={id} value={id}>
              {kindNamed(id)?.name ?? id}
            </option>
          ))}
        </select>
        <small>Start from a template, or paste your own YAML. Separate several objects with ---.</small>
      </div>
      <Loaded query={query} height={400}>
        {() => (
          <div class="editor with-templates">
            <div class="card" ref={parent} />
            {/* biome-ignore lint/a11y/noNoninteractiveTabindex: the keyboard must be able to scroll a long plan */}
            <section class="stack" aria-label="Plan" aria-live="polite" tabIndex={0}>
              {planned && planned.text !== text && <small class="warning">You have edited the YAML since this plan was created.</small>}
              {planned ? (
                <PlanView plan={planned.plan} />
              ) : (
                <Empty title="Select Plan to check the YAML before you create anything.">
                  <p>The plan shows which objects would be created and where their pods would start. Existing objects are never changed.</p>
                </Empty>
              )}
            </section>
          </div>
        )}
      </Loaded>
    </Confirm>
  );
}
