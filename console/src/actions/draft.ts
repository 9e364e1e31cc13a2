// An unfinished edit, which outlasts an expired login in this tab. A Secret's draft is never stored.
import { idOf, type Ref } from "../api/kinds";
import { viewer } from "../api/live";
import type { PlanEdit } from "../api/wire";

export function draftOf(of: Ref) {
  const key = `draft ${viewer.peek()?.user} ${idOf(of)}`;
  return {
    saved: (JSON.parse(sessionStorage.getItem(key) ?? "null") ?? undefined) as PlanEdit | undefined,
    drop: () => sessionStorage.removeItem(key),
    save(edit: PlanEdit) {
      this.drop();
      try {
        if (of.kind.id !== "secrets" && edit.after !== edit.before) sessionStorage.setItem(key, JSON.stringify(edit));
      } catch {
        // the storage is full; the editor still has the text
      }
    },
  };
}
