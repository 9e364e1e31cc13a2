import { signal } from "@preact/signals";
import type { ComponentChildren } from "preact";
import { useLayoutEffect, useRef } from "preact/hooks";
import { IconButton } from "./Icon";

/** The one dialog above the screen and its drawer. */
export const dialog = signal<ComponentChildren>();

export function show(content: ComponentChildren) {
  dialog.value = content;
}

export const closeDialog = () => show(null);

interface Props {
  title: string;
  shape?: "drawer" | "large";
  onClose?(): void;
  children: ComponentChildren;
}

/** The browser's modal dialog, which keeps the focus inside and gives it back. */
export function Dialog({ title, shape, onClose = closeDialog, children }: Props) {
  const ref = useRef<HTMLDialogElement>(null);
  useLayoutEffect(() => {
    const element = ref.current;
    element?.showModal();
    return () => element?.close();
  }, []);
  // A browser closes a dialog at the second Escape or Back without asking. So Escape is handled here, and a closed dialog reopens.
  const onKeyDown = (event: KeyboardEvent) => {
    if (event.key !== "Escape" || event.defaultPrevented) return;
    event.preventDefault();
    onClose();
  };
  return (
    <dialog
      ref={ref}
      class={shape}
      aria-label={title}
      onKeyDown={onKeyDown}
      onCancel={(event) => {
        event.preventDefault();
        onClose();
      }}
      onClose={() => ref.current?.isConnected && ref.current.showModal()}
      onMouseDown={(event) => event.target === ref.current && onClose()}
    >
      <div class="stack" tabIndex={-1}>
        <div class="heading">
          <h2>{title}</h2>
          <IconButton icon="close" label="Close" onClick={onClose} />
        </div>
        {children}
      </div>
    </dialog>
  );
}
