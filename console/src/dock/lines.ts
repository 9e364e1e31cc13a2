// The text of a log line.
import type { LogLine } from "../api/wire";
import { clockWithSeconds } from "../format";

/** Removes a terminal's colours, and the characters that would break or reverse the line. */
// biome-ignore lint/suspicious/noControlCharactersInRegex: the escape character begins a colour
export const plain = (text: string) => text.replace(/\x1b\[[0-?]*[ -/]*[@-~]|(?!\t)[\p{Cc}\p{Bidi_Control}\u2028\u2029]/gu, "");

/** Indents a line of JSON. It keeps each token, because parsing would round long IDs. */
export function unfolded(text: string): string {
  try {
    JSON.parse(text);
  } catch {
    return text;
  }
  let depth = 0;
  const indent = (step: number) => {
    depth += step;
    return `\n${"  ".repeat(Math.min(depth, 20))}`;
  };
  return text.replace(/"(?:[^"\\]|\\.)*"|\{\}|\[\]|[{[\]},:]|\s+/g, (token) => {
    if (token === "{" || token === "[") return token + indent(1);
    if (token === "}" || token === "]") return indent(-1) + token;
    return token === "," ? token + indent(0) : token === ":" ? ": " : token.trim();
  });
}

const dayFormat = new Intl.DateTimeFormat("en-GB", { day: "numeric", month: "short" });

export const isToday = (time: string, now = new Date()) => new Date(time).toDateString() === now.toDateString();

/** The time of a line, with its date unless that is today. */
export function stamp(time: string, now = new Date()): string {
  return isToday(time, now) ? clockWithSeconds(time) : `${dayFormat.format(new Date(time))} ${clockWithSeconds(time)}`;
}

/** Splits a line into the parts before, in and after the first match of the search text. */
export function around(text: string, search: string): [string, string, string] {
  const found = search ? new RegExp(search.replace(/[\\^$.*+?()[\]{}|/]/g, "\\$&"), "iu").exec(text) : null;
  return found ? [text.slice(0, found.index), found[0], text.slice(found.index + found[0].length)] : [text, "", ""];
}

/** Gives a time all nine digits of its fraction, so that the lines of a file are aligned and can be sorted. */
const fixedWidth = (time: string) => time.replace(/(?:\.(\d+))?Z$/, (_, digits = "") => `.${digits.padEnd(9, "0")}Z`);

/** Formats the lines of a downloaded file. It joins the pieces of a long line. */
export class FileText {
  /** The pod and container whose line is not finished, if any. */
  private open = "";

  of(lines: LogLine[]): string {
    let text = "";
    for (const line of lines) {
      const source = `${line.pod}/${line.container}`;
      if (this.open !== source) text += `${this.end("")}${fixedWidth(line.time)} [${plain(source)}] `;
      text += plain(line.text) + (line.partial ? "" : "\n");
      this.open = line.partial ? source : "";
    }
    return text;
  }

  /** Finishes the last line, and adds the comment unless it is empty. */
  end(comment: string): string {
    return (this.open && "\n") + (comment && `# ${plain(comment)}\n`);
  }
}
