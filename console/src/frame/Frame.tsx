import type { ComponentChildren } from "preact";
import { useEffect, useErrorBoundary, useLayoutEffect } from "preact/hooks";
import { codeOf, messageOf } from "../api/client";
import { discover } from "../api/kinds";
import { cluster, disconnected, followCluster, nameOf, viewer } from "../api/live";
import { useQuery } from "../api/query";
import { closeShells, Dock } from "../dock/Dock";
import { clockWithSeconds } from "../format";
import { closeDialog, dialog } from "../parts/Dialog";
import { Alert, Empty, Skeleton } from "../parts/States";
import { ChangeDrawer } from "../screens/ChangeDrawer";
import { ObjectDrawer } from "../screens/ObjectDrawer";
import { Bar } from "./Bar";
import { onKey } from "./Keys";
import { namespace, parameter } from "./route";
import { current } from "./screens";

/** Everything that a logged-in user sees. */
export function Frame() {
  const scope = namespace.value;
  const { screen, rest } = current.value;
  const title = [nameOf(rest), screen?.title, "Holt"].filter(Boolean).join(" · ");
  const [object, change] = [parameter("object"), parameter("change")];
  useLayoutEffect(() => followCluster(scope), [scope]);
  useQuery("kinds", discover);
  useEffect(() => {
    document.title = title;
  }, [title]);
  useLayoutEffect(() => {
    addEventListener("keydown", onKey);
    return () => {
      removeEventListener("keydown", onKey);
      closeDialog();
      closeShells();
    };
  }, []);
  return (
    <>
      <header class="top">
        <a class="skip button" href="#main">
          Skip to content
        </a>
        <Bar />
        <Banner />
      </header>
      <main id="main" tabIndex={-1} class={disconnected.value && "stale"}>
        <Boundary key={`${screen?.path}/${rest}`}>
          {!viewer.value ? <Skeleton heights={[56, 160, 220]} /> : screen ? screen.view(rest) : <Empty title="This page does not exist." />}
        </Boundary>
      </main>
      <Dock />
      {viewer.value && object && <ObjectDrawer key={object} id={object} />}
      {viewer.value && change && <ChangeDrawer key={change} id={change} />}
      {dialog.value}
    </>
  );
}

function Banner() {
  const lost = disconnected.value;
  if (lost) {
    return (
      <p class="banner" role="alert">
        <b>Disconnected.</b> {viewer.value && `Showing data from ${clockWithSeconds(lost.since)}. Actions are disabled. `}
        {codeOf(lost.error) ? messageOf(lost.error) : "Reconnecting…"}
      </p>
    );
  }
  if (cluster.value?.hasLeader !== false) return null;
  return (
    <p class="banner" role="alert">
      <b>This server has no leader.</b> The data may be out of date, and changes will fail until it can reach a majority of the servers.
    </p>
  );
}

/** Keeps a failure of one screen from freezing the page. */
function Boundary({ children }: { children: ComponentChildren }) {
  const [error] = useErrorBoundary(reportError);
  return error ? <Alert>Something went wrong: {messageOf(error)}. Try reloading the page.</Alert> : children;
}
