// Requests and streams, with the login's token.
import { effect, signal } from "@preact/signals";

const stored = () => localStorage.getItem("token") ?? "";

/** localStorage belongs to one port. A cookie would also reach the pods that serve on the same address. */
export const token = signal(stored());
effect(() => localStorage.setItem("token", token.value));
// A tab follows another tab's logout. It follows a login only if it has none, so its shells and edits go on.
addEventListener("storage", () => {
  if (!token.value || !stored()) token.value = stored();
});

/** Why the user sees the login screen. */
export const loginProblem = signal("");

/** An answer of the server that is no success. */
export class Refusal extends Error {
  constructor(
    readonly code: number,
    message: string,
  ) {
    super(message);
  }
}

export const codeOf = (error: unknown) => (error instanceof Refusal ? error.code : 0);

export const messageOf = (error: unknown) => (error instanceof Error ? error.message : String(error));

interface Options {
  method?: string;
  /** A string is sent as it is. */
  body?: unknown;
  type?: string;
  accept?: string;
  signal?: AbortSignal;
}

export async function request(path: string, { method, body, type, accept, signal }: Options = {}): Promise<Response> {
  const sent = token.peek();
  const headers = new Headers({ Accept: accept ?? "application/json", "Content-Type": type ?? "application/json" });
  if (sent) headers.set("Authorization", `Bearer ${sent}`);
  const response = await fetch(path, {
    method: method ?? (body === undefined ? "GET" : "POST"),
    body: typeof body === "string" ? body : JSON.stringify(body),
    headers,
    signal: signal ?? AbortSignal.timeout(70_000), // the server gives up after a minute
    credentials: "omit",
  }).catch(() => {
    throw new Error(method ? "The server is not responding. Check whether your change was applied." : "The server is not responding.");
  });
  if (response.ok) return response;
  if (response.status === 401 && sent === token.peek() && !path.startsWith("/login/")) {
    loginProblem.value = "Your session has expired or is invalid. Log in again.";
    token.value = stored() === sent ? "" : stored();
  }
  throw new Refusal(response.status, statusMessage(await response.text()) || `The server returned HTTP ${response.status}.`);
}

function statusMessage(body: string): string {
  try {
    return String(JSON.parse(body).message ?? body);
  } catch {
    return /^message: ((?:.|\n +)*)/m.exec(body)?.[1] ?? body; // a request for YAML gets its Status in YAML
  }
}

export const json = async <T>(path: string, options?: Options): Promise<T> => (await request(path, options)).json();

export type Parameters = Record<string, string | number | boolean | string[] | undefined>;

/** Appends the parameters that have a value. */
export function withQuery(path: string, parameters: Parameters): string {
  const pairs = Object.entries(parameters).flatMap(([key, values]) => [values || []].flat().map((value) => [key, String(value)]));
  return pairs.length ? `${path}?${String(new URLSearchParams(pairs)).replaceAll("%2F", "/")}` : path;
}

export const base64url = (binary: string) => btoa(binary).replaceAll("+", "-").replaceAll("/", "_").replaceAll("=", "");

export const webSocket = (path: string, protocol: string) =>
  new WebSocket(location.origin.replace("http", "ws") + path, [
    protocol,
    `base64url.bearer.authorization.k8s.io.${base64url(token.peek())}`,
  ]);

/** Asks why a WebSocket has failed, which the browser does not tell. */
export const whyClosed = (path: string): Promise<Error | undefined> =>
  request(path, { signal: AbortSignal.timeout(3000) })
    .then(async (response) => void (await response.body?.cancel()))
    .catch((error: Error) => error);

interface Follower<T> {
  /** After so many milliseconds without a message, the server counts as lost. */
  silence: number;
  /** The server ends the stream after its last message. */
  finite?: boolean;
  message(message: T, first: boolean): void;
  lost(error?: Error): void;
}

/** Reads a stream of JSON, and connects again until the returned function is called. */
export function follow<T>(path: string, follower: Follower<T>): () => void {
  let socket: WebSocket;
  let timer = 0;
  let failures = 0;
  let stopped = false;
  let silence = follower.silence;
  let lastSilence = Number.NEGATIVE_INFINITY;
  const after = (ms: number, run: () => void) => {
    clearTimeout(timer);
    timer = window.setTimeout(run, ms);
  };
  const close = () => {
    clearTimeout(timer);
    socket.onmessage = socket.onclose = null;
    socket.close();
  };
  const retry = async () => {
    close();
    const error = failures++ ? await whyClosed(path) : undefined;
    if (stopped) return;
    follower.lost(error);
    after([400, 403, 404].includes(codeOf(error)) ? 30_000 : Math.min(failures * 250, 5000), connect);
  };
  // On a slow link a large message looks like silence. Then the wait doubles, or the page would load everything again and again.
  const silent = () => {
    silence = performance.now() - lastSilence < 120_000 ? Math.min(2 * silence, 60_000) : follower.silence;
    lastSilence = performance.now();
    retry();
  };
  const connect = () => {
    let first = true;
    socket = webSocket(path, "json.holt.dev");
    socket.onopen = () => after(60_000, retry); // the first message is large, and the link may be slow
    socket.onclose = (event) => (follower.finite && event.code === 1000 ? close() : retry());
    socket.onmessage = (event) => {
      failures = 0;
      after(silence, silent);
      follower.message(JSON.parse(event.data), first);
      first = false;
    };
    after(follower.silence * Math.min(failures + 1, 4), retry);
  };
  connect();
  return () => {
    stopped = true;
    close();
  };
}
