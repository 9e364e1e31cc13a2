import { useState } from "preact/hooks";
import { IconButton } from "./Icon";

/** A command line to copy. */
export function Command({ line }: { line: string }) {
  const [copied, setCopied] = useState("");
  const copy = () => navigator.clipboard.writeText(line).then(() => setCopied(line));
  return (
    <div class="command">
      <code>{line.split(" ").map((word, i) => [i > 0 && " ", <span key={word}>{word}</span>])}</code>
      <IconButton icon={copied === line ? "check" : "copy"} label={copied === line ? "Copied" : "Copy command"} onClick={copy} />
    </div>
  );
}
