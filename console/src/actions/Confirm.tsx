import type { ComponentChildren } from "preact";
import { useEffect, useState } from "preact/hooks";
import { messageOf } from "../api/client";
import { labelOf, type Ref } from "../api/kinds";
import { disconnected } from "../api/live";
import { Command } from "../parts/Command";
import { closeDialog, Dialog } from "../parts/Dialog";
import { Alert } from "../parts/States";

interface Props {
  verb: string;
  of: Ref;
  command: string;
  /** Without it, the action is not possible yet. Closing the dialog aborts the signal. The result "open" keeps the dialog. */
  run?: false | ((signal: AbortSignal) => Promise<unknown>);
  /** The button's text, if it differs from the verb. */
  button?: string;
  danger?: boolean;
  shape?: "large";
  onClose?(): void;
  children: ComponentChildren;
}

/** Asks before an action, shows its command line, and keeps the server's words if the action fails. */
export function Confirm({ verb, of, command, run, button = verb, danger, shape, onClose = closeDialog, children }: Props) {
  const [{ busy, error }, setState] = useState<{ busy?: boolean; error?: string }>({});
  const [closed] = useState(() => new AbortController());
  useEffect(() => () => closed.abort(), [closed]);
  const submit = async (event: Event) => {
    event.preventDefault();
    if (!run || busy) return;
    setState({ busy: true });
    try {
      if ((await run(closed.signal)) === "open") setState({});
      else if (!closed.signal.aborted) closeDialog();
    } catch (failure) {
      setState({ error: messageOf(failure) });
    }
  };
  return (
    <Dialog title={`${verb} ${labelOf(of)}`} shape={shape} onClose={onClose}>
      <form class="stack" onSubmit={submit}>
        {children}
        {error && <Alert>{error}</Alert>}
        <Command line={command} />
        <div class="row end">
          <button type="button" onClick={onClose}>
            {busy ? "Close" : "Cancel"}
          </button>
          <button type="submit" class={danger ? "primary danger" : "primary"} aria-disabled={busy} disabled={!run || !!disconnected.value}>
            {busy ? "Working…" : button}
          </button>
        </div>
      </form>
    </Dialog>
  );
}
