import type { ComponentChildren } from "preact";
import { useEffect, useState } from "preact/hooks";
import { messageOf } from "../api/client";
import { labelOf, type Ref } from "../api/kinds";
import { disconnected } from "../api/live";
import type { ChangedField } from "../api/wire";
import { Command } from "../parts/Command";
import { closeDialog, Dialog } from "../parts/Dialog";
import { Alert } from "../parts/States";

type Step = false | ((closed: AbortSignal) => Promise<unknown>);

/** Whether an action would still change what the user has seen. */
export const sameFields = (a?: { fields?: ChangedField[] }, b?: { fields?: ChangedField[] }) =>
  JSON.stringify(a?.fields) === JSON.stringify(b?.fields);

interface Props {
  verb: string;
  of?: Ref;
  command: string;
  /** Without it, the action is not possible yet. */
  run?: Step;
  /** A step before the action. It has its own button, so that a double click does not run the action. */
  plan?: Step;
  /** Closing the dialog stops the action. Other actions keep their dialog open until their outcome is known. */
  stoppable?: boolean;
  /** The button's text, if it differs from the verb. */
  button?: string;
  danger?: boolean;
  shape?: "large";
  onClose?(): void;
  children: ComponentChildren;
}

/** Asks before an action, shows its command line, and keeps the server's words if the action fails. */
export function Confirm({ verb, of, command, run, plan, stoppable, button = verb, danger, shape, onClose = closeDialog, children }: Props) {
  const [{ busy, error }, setState] = useState<{ busy?: boolean; error?: string }>({});
  const [closed] = useState(() => new AbortController());
  useEffect(() => () => closed.abort(), [closed]);
  const take = (step?: Step) => async (event: Event) => {
    event.preventDefault();
    if (!step || busy) return;
    setState({ busy: true });
    try {
      await step(closed.signal);
      if (step === plan) setState({});
      else if (!closed.signal.aborted) closeDialog();
    } catch (failure) {
      setState({ error: messageOf(failure) });
    }
  };
  const close = () => (!busy || stoppable) && onClose();
  return (
    <Dialog title={of ? `${verb} ${labelOf(of)}` : verb} shape={shape} onClose={close}>
      <form class="stack" onSubmit={take(run)}>
        {children}
        {error && <Alert>{error}</Alert>}
        <Command line={command} />
        <div class="row end">
          <small role="status">{busy && "Working…"}</small>
          <button type="button" aria-disabled={busy && !stoppable} onClick={close}>
            {busy && stoppable ? "Stop" : "Cancel"}
          </button>
          {plan !== undefined && (
            <button type="button" class={run ? undefined : "primary"} aria-disabled={busy} disabled={!plan} onClick={take(plan)}>
              Plan
            </button>
          )}
          <button type="submit" class={danger ? "primary danger" : "primary"} aria-disabled={busy} disabled={!run || !!disconnected.value}>
            {button}
          </button>
        </div>
      </form>
    </Dialog>
  );
}
