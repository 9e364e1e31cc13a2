import { useEffect, useRef, useState } from "preact/hooks";
import { json, webSocket, whyClosed, withQuery } from "../api/client";
import { nameOf, namespaceOf } from "../api/live";
import { useQuery } from "../api/query";
import { commandLine } from "../format";
import { Command } from "../parts/Command";
import { Loaded } from "../parts/States";

interface Pod {
  metadata: { annotations?: Record<string, string> };
  spec: { containers: { name: string }[]; ephemeralContainers?: { name: string }[] };
}

/** The names of the pod's containers, with kubectl's default first. */
function containersOf({ metadata, spec }: Pod): string[] {
  const preferred = metadata.annotations?.["kubectl.kubernetes.io/default-container"];
  return [...spec.containers, ...(spec.ephemeralContainers ?? [])]
    .map(({ name }) => name)
    .sort((a, b) => Number(b === preferred) - Number(a === preferred));
}

export function Shell({ pod }: { pod: string }) {
  const path = `/api/v1/namespaces/${encodeURIComponent(namespaceOf(pod))}/pods/${encodeURIComponent(nameOf(pod))}`;
  const query = useQuery(path, (signal) => Promise.all([json<Pod>(path, { signal }).then(containersOf), import("./xterm.js")]));
  const [containers = [], xterm] = query.data ?? [];
  const [wish, setWish] = useState({ container: "", command: ["sh"] });
  const [result, setResult] = useState("");
  const container = wish.container || containers[0] || "";
  const parent = useRef<HTMLDivElement>(null);
  useEffect(() => {
    if (!parent.current || !xterm) return;
    const exec = withQuery(`${path}/exec`, { container, command: wish.command, stdin: true, stdout: true, tty: true });
    setResult("");
    return xterm.mount(parent.current, webSocket(exec, "v5.channel.k8s.io"), async (message) =>
      setResult(message ?? `The shell did not start. ${(await whyClosed(exec))?.message ?? ""}`),
    );
  }, [path, xterm, container, wish]);
  const submit = (event: SubmitEvent) => {
    event.preventDefault();
    const form = new FormData(event.target as HTMLFormElement);
    setWish({ container: String(form.get("container")), command: String(form.get("command")).trim().split(/\s+/) });
  };
  return (
    <div class="pane">
      <form class="row tools" onSubmit={submit}>
        <select name="container" aria-label="Container">
          {containers.map((name) => (
            <option key={name}>{name}</option>
          ))}
        </select>
        <input name="command" type="text" aria-label="Command" defaultValue="sh" size={10} required />
        <button type="submit">New shell</button>
        <small class={result ? "grow warning" : "grow"} role="status">
          {result || "Press Shift+Tab to leave the terminal."}
          {result.includes("not found") && " Try another command, or add a debug container with kubectl debug."}
        </small>
        <Command
          line={commandLine("kubectl", "exec", "-it", nameOf(pod), "-n", namespaceOf(pod), "-c", container, "--", ...wish.command)}
        />
      </form>
      <Loaded query={query}>{() => <div class="shell" ref={parent} />}</Loaded>
    </div>
  );
}
