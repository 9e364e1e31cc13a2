// The URL, which holds the whole view. A URL never starts an action or a shell, because anybody can send a link.
import { computed, signal } from "@preact/signals";
import { type Parameters, withQuery } from "../api/client";

const url = signal(new URL(location.href));

export const path = computed(() => url.value.pathname);
export const parameter = (name: string) => url.value.searchParams.get(name) ?? "";

/** The namespace that the user has chosen, or "" for all. */
export const namespace = computed(() => parameter("namespace"));

/** The time that the user has selected in a chart. */
export const selection = computed(() => {
  const [from, to] = [Date.parse(parameter("since")), Date.parse(parameter("until"))];
  return from < to ? { from, to, query: { since: parameter("since"), until: parameter("until") } } : undefined;
});

/** The address of another screen. The namespace and the dock's logs stay. */
export const to = (screen: string, parameters: Parameters = {}) =>
  withQuery(screen, { namespace: namespace.value, logs: parameter("logs"), ...parameters });

/** The address of this screen with other parameters. */
export const here = (parameters: Parameters) =>
  withQuery(path.value.replace(/^\/+/, "/"), { ...Object.fromEntries(url.value.searchParams), ...parameters });

export const toApp = (id: string) => to(`/apps/${id}`);
export const toMachine = (name: string) => to(`/machines/${encodeURIComponent(name)}`);
/** Takes NAMESPACE/KIND/NAME. */
export const toObject = (id: string) => here({ object: id, change: "" });

function read() {
  url.value = new URL(location.href);
}

export function go(address: string, how: "pushState" | "replaceState" = "pushState") {
  const before = location.pathname;
  history[how](null, "", address);
  read();
  if (location.pathname === before) return;
  scrollTo(0, 0);
  document.querySelector("main")?.focus({ preventScroll: true });
}

/** Makes the page's own links change the view without a load. */
export function followLinks() {
  read();
  addEventListener("popstate", read);
  addEventListener("click", (event) => {
    const link = (event.target as Element).closest("a");
    if (link?.origin !== location.origin || link.target || link.hash || event.ctrlKey || event.metaKey || event.shiftKey) return;
    event.preventDefault();
    go(link.href);
  });
}
