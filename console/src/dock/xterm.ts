// A terminal on a WebSocket of v5.channel.k8s.io. It is a bundle of its own, which loads on demand.
import { FitAddon } from "@xterm/addon-fit";
import { Terminal } from "@xterm/xterm";

/** The first byte of each message. */
const channel = { stdin: 0, status: 3, resize: 4 };

/** ended gets the command's result, or nothing if the connection has failed. Returns the function that ends the shell. */
export function mount(parent: HTMLElement, socket: WebSocket, ended: (message?: string) => void): () => void {
  const { color, backgroundColor, fontFamily } = getComputedStyle(parent);
  const terminal = new Terminal({
    fontFamily,
    fontSize: 13,
    theme: { foreground: color, background: backgroundColor },
    minimumContrastRatio: 4.5,
    scrollback: 5000,
    linkHandler: { activate() {} }, // a container's output stays text
  });
  const fit = new FitAddon();
  terminal.loadAddon(fit);
  terminal.open(parent);
  terminal.attachCustomKeyEventHandler((event) => !(event.key === "Tab" && event.shiftKey)); // the keyboard's way out
  const send = (to: number, text: string) =>
    socket.readyState === WebSocket.OPEN && socket.send(new TextEncoder().encode(String.fromCharCode(to) + text));
  const resize = () => {
    if (parent.offsetHeight) fit.fit();
    send(channel.resize, JSON.stringify({ Width: terminal.cols, Height: terminal.rows }));
  };
  const observer = new ResizeObserver(resize);
  observer.observe(parent);
  terminal.onData((text) => send(channel.stdin, text));
  let result: string | undefined;
  socket.binaryType = "arraybuffer";
  socket.onopen = () => {
    result = "The connection was lost.";
    resize();
    terminal.focus();
  };
  socket.onmessage = (event) => {
    const data = new Uint8Array(event.data);
    if (data[0] !== channel.status) terminal.write(data.subarray(1));
    else if (data.length > 1) result = JSON.parse(new TextDecoder().decode(data.subarray(1))).message ?? "The shell exited.";
  };
  socket.onclose = () => ended(result);
  return () => {
    socket.onclose = socket.onmessage = null;
    socket.close();
    observer.disconnect();
    terminal.dispose();
  };
}
