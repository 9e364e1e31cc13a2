// Search and download, which cover everything that the nodes still have.
import { messageOf, request } from "../api/client";
import type { LogBatch, LogLine } from "../api/wire";
import { FileText } from "./lines";

/** How a search or a download has ended. It is complete only if the server's last message says so. */
export interface Outcome {
  complete: boolean;
  /** What is missing, and why. */
  notes: string[];
}

/** Passes on the lines of a finite stream. It does not connect again, because the server would start over. */
export async function readWhole(path: string, signal: AbortSignal, visit: (lines: LogLine[]) => void): Promise<Outcome> {
  const response = await request(path, { signal });
  const reader = response.body?.pipeThrough(new TextDecoderStream()).getReader();
  const notes: string[] = [];
  let rest = "";
  for (;;) {
    const chunk = await reader?.read().catch(() => undefined);
    if (!chunk || chunk.done) return { complete: false, notes: [...notes, "the connection to the server was lost"] };
    const messages = (rest + chunk.value).split("\n");
    rest = messages.pop() ?? "";
    for (const message of messages) {
      const batch: LogBatch = JSON.parse(message);
      notes.push(...(batch.notes ?? []));
      if (batch.lines) visit(batch.lines);
      if (batch.last) return { complete: !batch.failed && !batch.incomplete, notes };
    }
  }
}

/**
 * Saves the log as a file, and returns what the user must know about it. The name and the last line of an incomplete file say
 * that it is incomplete. A canceled download saves nothing.
 */
export async function download(path: string, name: string, signal: AbortSignal, progress: (bytes: number) => void): Promise<string> {
  const text = new FileText();
  const parts: Blob[] = []; // unlike strings, the browser can move these to disk
  let size = 0;
  const outcome = await readWhole(path, signal, (lines) => {
    const part = new Blob([text.of(lines)]);
    parts.push(part);
    size += part.size;
    progress(size);
  }).catch((error): Outcome => ({ complete: false, notes: [messageOf(error)] }));
  const notes = outcome.notes.join("; ");
  if (signal.aborted) return "";
  if (!outcome.complete && !size) return `The download failed: ${notes}`;
  parts.push(new Blob([text.end(outcome.complete ? "" : `This log is incomplete: ${notes}`)]));
  const link = document.createElement("a");
  link.href = URL.createObjectURL(new Blob(parts, { type: "text/plain" }));
  link.download = outcome.complete ? `${name}.log` : `${name}.incomplete.log`;
  link.click();
  setTimeout(() => URL.revokeObjectURL(link.href), 60_000); // the browser may still be asking where to save the file
  return outcome.complete ? "" : `The downloaded log is incomplete: ${notes}`;
}
