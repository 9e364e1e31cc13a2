import { useState } from "preact/hooks";
import { patch, pathOf, type Ref } from "../api/kinds";
import { useQuery } from "../api/query";
import { commandLine, count } from "../format";
import { Loaded } from "../parts/States";
import { Confirm } from "./Confirm";
import { drain, type Flag, podsToEvict, risks } from "./drain";

const cordon = (node: Ref, on: boolean) => patch(pathOf(node), { spec: { unschedulable: on || null } });

export const Cordon = ({ of, on }: { of: Ref; on: boolean }) => (
  <Confirm
    verb={on ? "Cordon" : "Uncordon"}
    of={of}
    command={commandLine("kubectl", on ? "cordon" : "uncordon", of.name)}
    run={() => cordon(of, on)}
  >
    <p>
      {on ? "No new pods will be scheduled on this node. Existing pods keep running." : "New pods can be scheduled on this node again."}
    </p>
  </Confirm>
);

export function Drain({ of }: { of: Ref }) {
  const query = useQuery(of.name, (signal) => podsToEvict(of.name, signal));
  const [flags, setFlags] = useState<Flag[]>([]);
  const [progress, setProgress] = useState<string[]>();
  const needed = risks(query.data ?? []);
  const run = async (signal: AbortSignal) => {
    await cordon(of, true);
    await drain(of.name, query.data ?? [], signal, setProgress).finally(() => setProgress(undefined));
  };
  return (
    <Confirm
      verb="Drain"
      of={of}
      danger
      stoppable
      command={commandLine("kubectl", "drain", of.name, "--ignore-daemonsets", ...flags)}
      run={query.data && needed.every(({ flag }) => flags.includes(flag)) && run}
    >
      <Loaded query={query} height={40}>
        {(pods) => (
          <p>This cordons the node and evicts {count(pods.length, "pod")}, respecting disruption budgets. DaemonSet pods keep running.</p>
        )}
      </Loaded>
      {needed.map(({ flag, text }) => (
        <label key={flag} class="check">
          <input
            type="checkbox"
            onChange={(event) => setFlags(event.currentTarget.checked ? [...flags, flag] : flags.filter((f) => f !== flag))}
          />
          {text}
        </label>
      ))}
      {progress && (
        <div class="cause" role="status">
          <p>{count(progress.length, "pod")} left. Closing this dialog stops the drain, but the node stays cordoned.</p>
          {progress.slice(0, 8).map((line) => (
            <small key={line}>{line}</small>
          ))}
        </div>
      )}
    </Confirm>
  );
}
