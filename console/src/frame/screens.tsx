// The screens, in the order of their tabs.
import { computed } from "@preact/signals";
import { App } from "../screens/App";
import { Apps } from "../screens/Apps";
import { Home } from "../screens/Home";
import { Kinds } from "../screens/Kinds";
import { Machine } from "../screens/Machine";
import { Machines } from "../screens/Machines";
import { Objects } from "../screens/Objects";
import { Sites } from "../screens/Sites";
import { Timeline } from "../screens/Timeline";
import { path } from "./route";

/** view gets the rest of the URL's path. */
export const screens = [
  { path: "/", title: "Home", view: () => <Home /> },
  { path: "/apps", title: "Apps", view: (id: string) => (id ? <App id={id} /> : <Apps />) },
  { path: "/sites", title: "Sites", view: () => <Sites /> },
  { path: "/machines", title: "Machines", view: (name: string) => (name ? <Machine name={name} /> : <Machines />) },
  { path: "/timeline", title: "Timeline", view: () => <Timeline /> },
  { path: "/resources", title: "Resources", view: (kind: string) => (kind ? <Objects id={kind} /> : <Kinds />) },
] as const;

export const current = computed(() => {
  const [, first, ...rest] = path.value.split("/");
  return { screen: screens.find((screen) => screen.path === `/${first}`), rest: rest.join("/") };
});
