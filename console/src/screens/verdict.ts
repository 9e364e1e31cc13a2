// Home's first sentence.
import type { App, Machine, Problem } from "../api/wire";
import { count } from "../format";

export interface Verdict {
  tone: "healthy" | "warning" | "error";
  text: string;
  /** What still works. */
  rest?: string;
}

interface Facts {
  apps: (Pick<App, "health"> & { name: string; hasProblem: boolean })[];
  machines: (Pick<Machine, "state"> & { id: string })[];
  problems: Pick<Problem, "severity">[];
}

function sentence(names: string[], noun: string, state: string): string[] {
  if (!names.length) return [];
  return [`${names.length > 2 ? count(names.length, noun) : names.sort().join(" and ")} ${names.length > 1 ? "are" : "is"} ${state}.`];
}

export function verdict({ apps, machines, problems }: Facts): Verdict {
  const appsThatAre = (health: App["health"]) =>
    sentence(
      apps.filter((app) => app.health === health).map((app) => app.name),
      "app",
      health,
    );
  const lost = sentence(
    machines.filter((machine) => machine.state === "lost").map((machine) => machine.id),
    "machine",
    "lost",
  );
  const grave = [...lost, ...appsThatAre("down")];
  const errors = problems.filter((problem) => problem.severity === "error").length;
  const running = apps.filter((app) => app.health !== "down" && app.health !== "degraded");
  const troubled = running.filter((app) => app.hasProblem).map((app) => app.name);
  const fine = running.length - troubled.length;
  const rest = [
    ...sentence(troubled, "app", "having problems"),
    ...(fine ? [`${count(fine, "app")} ${fine > 1 ? "are" : "is"} fine.`] : []),
  ].join(" ");
  const text = [...grave, ...appsThatAre("degraded")].join(" ");
  if (text) return { tone: grave.length || errors ? "error" : "warning", text, rest };
  if (errors) return { tone: "error", text: `${count(errors, "problem")} ${errors > 1 ? "need" : "needs"} attention.`, rest };
  if (problems.length) return { tone: "warning", text: "Everything is running.", rest: `${count(problems.length, "warning")}.` };
  return { tone: "healthy", text: "Everything is healthy." };
}
