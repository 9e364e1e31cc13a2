// What the user may do. The page hides the other buttons; the server decides.
import { type Signal, signal } from "@preact/signals";
import { json } from "./client";
import type { Ref } from "./kinds";

const answers = signal(new Map<string, Signal<boolean>>());

export function forgetRights() {
  answers.value = new Map();
}

/** Is false until the server has answered. A component that calls it is then drawn again. */
export function may(verb: string, { kind, namespace, name }: Ref, subresource?: string): boolean {
  const resourceAttributes = { verb, group: kind.group, resource: kind.resource, subresource, namespace, name };
  const question = JSON.stringify(resourceAttributes);
  const asked = answers.value.get(question);
  if (asked) return asked.value;
  const answer = signal(false);
  answers.value.set(question, answer);
  json<{ status: { allowed: boolean } }>("/apis/authorization.k8s.io/v1/selfsubjectaccessreviews", {
    body: { apiVersion: "authorization.k8s.io/v1", kind: "SelfSubjectAccessReview", spec: { resourceAttributes } },
  }).then(
    (review) => {
      answer.value = review.status.allowed;
    },
    () => answers.value.delete(question),
  );
  return answer.value;
}
