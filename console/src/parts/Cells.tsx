import type { VNode } from "preact";
import { useMemo, useState } from "preact/hooks";
import { type Item, nameOf, sameItems } from "../api/live";
import type { Pod } from "../api/wire";
import { count } from "../format";
import { go, toApp } from "../frame/route";

export type Cell = Omit<Item<Pod>, "state"> & { state: Pod["state"] | "planned" };

/** A pod's state as users read it. The server sends "ending" for what Kubernetes calls terminating. */
export const stateLabel = (state: Cell["state"]) => (state === "ending" ? "terminating" : state);

// One rule dims the cells of all other apps, so that a move of the mouse draws no component.
const dimming = new CSSStyleSheet();
document.adoptedStyleSheets = [...document.adoptedStyleSheets, dimming];
let pointed: string | undefined;

const appAt = (event: Event) => (event.target as Element).closest<HTMLElement>("[data-app]")?.dataset.app;

addEventListener("mouseover", (event) => {
  if (pointed === appAt(event)) return;
  pointed = appAt(event);
  dimming.replaceSync(pointed ? `[data-app]:not([data-app="${CSS.escape(pointed)}"]) { opacity: .25 }` : "");
});
addEventListener("click", (event) => {
  const app = appAt(event);
  if (app && !document.querySelector("dialog")) go(toApp(app));
});

const quiet = (pod: Cell) => Number(pod.state === "ready" || pod.state === "done");

/** A square for each pod, grouped by app. Beyond the limit, the pods that are not ready stay in sight. */
export function Cells({ pods, limit = 300 }: { pods: Cell[] | undefined; limit?: number }) {
  // Preact skips an element that it has drawn before. So a rollout draws one app of each machine again, and not all apps.
  const [drawn] = useState(() => new WeakMap<Cell, { group: Cell[]; element: VNode }>());
  return useMemo(() => {
    if (!pods?.length) return null;
    const draw = ([app, group]: [string, Cell[]]) => {
      const first = group[0] as Cell;
      const last = drawn.get(first);
      if (last && sameItems(last.group, group)) return last.element;
      const element = (
        <span key={app} data-app={app}>
          {group.map((pod) => (
            <i key={pod.id} class={`cell ${pod.state}`} title={`${nameOf(pod.id)}: ${pod.reason ?? stateLabel(pod.state)}`} />
          ))}
        </span>
      );
      drawn.set(first, { group, element });
      return element;
    };
    const shown = pods.length > limit ? pods.toSorted((a, b) => quiet(a) - quiet(b)).slice(0, limit) : pods;
    const states = [...Map.groupBy(pods, (pod) => pod.state)].map(([state, group]) => `${group.length} ${stateLabel(state)}`);
    return (
      <div class="cells" role="img" aria-label={`${count(pods.length, "pod")}: ${states.join(", ")}`}>
        {[...Map.groupBy(shown, (pod) => pod.app)].sort((a, b) => (a[0] < b[0] ? -1 : 1)).map(draw)}
        {pods.length > limit && <small>+{pods.length - limit}</small>}
      </div>
    );
  }, [pods, limit, drawn]);
}

/** Explains the states that occur. */
export const Legend = ({ pods }: { pods: Cell[] }) => (
  <small class="legend">
    {[...new Set(pods.map((pod) => pod.state))].sort().map((state) => (
      <span key={state}>
        <i class={`cell ${state}`} />
        {stateLabel(state)}
      </span>
    ))}
  </small>
);
