// What kubectl drain does, through the same requests.
import { codeOf, json, messageOf, request, withQuery } from "../api/client";

interface Pod {
  metadata: {
    name: string;
    namespace: string;
    uid: string;
    deletionTimestamp?: string;
    annotations?: Record<string, string>;
    ownerReferences?: { kind: string; controller?: boolean }[];
  };
  spec: { volumes?: { emptyDir?: object }[] };
  status: { phase: string };
}

const controller = (pod: Pod) => pod.metadata.ownerReferences?.find((owner) => owner.controller)?.kind;

export async function podsToEvict(node: string, signal: AbortSignal): Promise<Pod[]> {
  const { items } = await json<{ items: Pod[] }>(withQuery("/api/v1/pods", { fieldSelector: `spec.nodeName=${node}` }), { signal });
  return items.filter((pod) => controller(pod) !== "DaemonSet" && !pod.metadata.annotations?.["kubernetes.io/config.mirror"]);
}

const guards = [
  { flag: "--force", text: "Delete pods that no controller will recreate", hits: (pod: Pod) => !controller(pod) },
  {
    flag: "--delete-emptydir-data",
    text: "Delete the data in emptyDir volumes",
    hits: (pod: Pod) => pod.spec.volumes?.some((volume) => volume.emptyDir),
  },
] as const;

export type Flag = (typeof guards)[number]["flag"];

/** The losses that the user must accept. */
export const risks = (pods: Pod[]) =>
  guards.flatMap(({ flag, text, hits }) => {
    const names = pods.filter((pod) => hits(pod) && !["Succeeded", "Failed"].includes(pod.status.phase)).map((pod) => pod.metadata.name);
    return names.length ? { flag, text: `${text}: ${names.join(", ")}` } : [];
  });

/** Returns why the pod is still there. */
async function evict({ metadata: { name, namespace, uid, deletionTimestamp } }: Pod, signal: AbortSignal): Promise<string> {
  const body = { apiVersion: "policy/v1", kind: "Eviction", metadata: { name, namespace }, deleteOptions: { preconditions: { uid } } };
  try {
    if (!deletionTimestamp) await request(`/api/v1/namespaces/${namespace}/pods/${name}/eviction`, { body, signal });
  } catch (error) {
    if (codeOf(error) === 429) return `${name}: ${messageOf(error)}`;
    if (codeOf(error) !== 404 && codeOf(error) !== 409) throw error;
  }
  return `${name} is terminating.`;
}

/** Evicts the pods that the node has at the start. A later pod tolerates the cordon, and would come back for ever. */
export async function drain(node: string, seen: Pod[], signal: AbortSignal, progress: (lines: string[]) => void) {
  let pods = await podsToEvict(node, signal);
  if (risks(pods.filter((pod) => !seen.some(({ metadata }) => metadata.uid === pod.metadata.uid))).length)
    throw new Error("New pods have appeared on the node. Reopen this dialog to review them.");
  const first = new Set(pods.map((pod) => pod.metadata.uid));
  while (pods.length) {
    progress(await Promise.all(pods.map((pod) => evict(pod, signal))));
    await new Promise((resolve) => setTimeout(resolve, 2000));
    pods = (await podsToEvict(node, signal)).filter((pod) => first.has(pod.metadata.uid));
  }
}
