// The text of a log line.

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
