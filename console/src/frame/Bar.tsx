import { cluster, disconnected, viewer } from "../api/live";
import { logOut } from "../api/login";
import { Dialog, show } from "../parts/Dialog";
import { Icon, IconButton } from "../parts/Icon";
import { Facts } from "../parts/Layout";
import { Keys } from "./Keys";
import { go, here, namespace, to } from "./route";
import { Search } from "./Search";
import { current, screens } from "./screens";
import { otherTheme, switchTheme } from "./theme";

export const Bar = () => (
  <div class="bar">
    <a class="brand" href={to("/")}>
      <img src="/assets/icon.svg" alt="" width="22" height="22" />
      holt
    </a>
    <nav aria-label="Screens">
      {screens.map((screen) => (
        <a key={screen.path} href={to(screen.path)} aria-current={screen === current.value.screen && "page"}>
          <Icon name={screen.title} />
          {screen.title}
        </a>
      ))}
    </nav>
    {viewer.value && (
      <small class={`dot wide ${disconnected.value ? "warning" : "healthy"}`}>{disconnected.value ? "offline" : "live"}</small>
    )}
    <Namespaces />
    <IconButton icon="search" label="Search (Ctrl+K)" onClick={() => show(<Search />)} />
    <IconButton icon="theme" label={`Use the ${otherTheme.value} theme`} onClick={switchTheme} />
    <button
      type="button"
      class="plain account"
      title="Account"
      aria-label={viewer.value?.user ? `Account: ${viewer.value.user}` : "Account"}
      onClick={() => show(<Account />)}
    >
      <Icon name="user" />
      <span>{viewer.value?.user}</span>
    </button>
  </div>
);

function Namespaces() {
  const names = new Set(["", ...(viewer.value?.namespaces ?? []), namespace.value]);
  const inApp = current.value.screen?.path === "/apps"; // the open app may be in another namespace
  const choose = (namespace: string) => go(inApp ? to("/apps", { namespace }) : here({ namespace }));
  return (
    <select aria-label="Namespace" value={namespace.value} onChange={(event) => choose(event.currentTarget.value)}>
      {[...names].map((name) => (
        <option key={name} value={name}>
          {name || "All namespaces"}
        </option>
      ))}
    </select>
  );
}

const Account = () => (
  <Dialog title="Account">
    <Facts of={{ User: viewer.value?.user, Server: cluster.value?.server, Version: cluster.value?.version }} />
    <div class="row end">
      <button type="button" onClick={() => show(<Keys />)}>
        Keyboard shortcuts
      </button>
      <button type="button" onClick={logOut}>
        Log out
      </button>
    </div>
  </Dialog>
);
