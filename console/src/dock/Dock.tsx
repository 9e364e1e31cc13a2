import { signal } from "@preact/signals";
import { nameOf } from "../api/live";
import { go, here, parameter } from "../frame/route";
import { IconButton } from "../parts/Icon";
import { Logs } from "./Logs";
import { Shell } from "./Shell";

/** The pods with a shell, as NAMESPACE/pod/NAME. */
const shells = signal<string[]>([]);
const chosen = signal("");

function choose(key: string) {
  chosen.value = key;
}

export function openLogs(app: string) {
  choose("logs");
  go(here({ logs: app, object: "" }));
}

export function openShell(pod: string) {
  shells.value = [...new Set([...shells.value, pod])];
  choose(pod);
  go(here({ object: "" }), "replaceState");
}

export function closeShells(pods = shells.value) {
  shells.value = shells.value.filter((pod) => !pods.includes(pod));
}

/** Logs and shells at the bottom, which stay while the user goes to other screens. */
export function Dock() {
  const app = parameter("logs");
  const tabs = shells.value.map((pod) => ({
    key: pod,
    title: `Shell in ${nameOf(pod)}`,
    view: <Shell pod={pod} />,
    close: () => closeShells([pod]),
  }));
  if (app)
    tabs.unshift({
      key: "logs",
      title: `Logs for ${nameOf(app)}`,
      view: <Logs key={app} app={app} label="Logs in the dock" />,
      close: () => go(here({ logs: "" })),
    });
  const open = tabs.find((tab) => tab.key === chosen.value) ?? tabs[0];
  if (!open) return null;
  return (
    <aside class="dock" aria-label="Logs and shells">
      <div class="tabs">
        {tabs.map((tab) => (
          <span key={tab.key}>
            <button type="button" class="plain" aria-pressed={tab === open} onClick={() => choose(tab.key)}>
              {tab.title}
            </button>
            <IconButton icon="close" label={`Close: ${tab.title}`} onClick={tab.close} />
          </span>
        ))}
      </div>
      {tabs.map((tab) => (
        <div key={tab.key} hidden={tab !== open}>
          {tab.view}
        </div>
      ))}
    </aside>
  );
}
