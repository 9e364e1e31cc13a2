// Builds src into dist, or into the folder that the argument names.
import { createHash } from "node:crypto";
import { copyFileSync, mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { build } from "esbuild";

const outdir = process.argv[2] ?? "dist";

// Each entry is a whole bundle. The two large libraries load on demand, and change only with their own source.
await build({
  entryPoints: ["src/index.html", "src/icon.svg", "src/main.tsx", "src/styles/style.css", "src/dock/xterm.ts", "src/actions/codemirror.ts"],
  outdir,
  entryNames: "[name]",
  assetNames: "[name]",
  external: ["./xterm.js", "./codemirror.js"],
  loader: { ".html": "copy", ".svg": "copy", ".woff2": "file" },
  bundle: true,
  minify: true,
  format: "esm",
  target: ["chrome123", "firefox124", "safari17.5"],
  legalComments: "none",
});

// The release's SBOM lists the packages by these files.
/** @type {{packages: Record<string, {dev?: boolean, version: string}>}} */
const lock = JSON.parse(readFileSync("package-lock.json", "utf8"));
mkdirSync(`${outdir}/licenses`);
for (const [folder, { dev, version }] of Object.entries(lock.packages)) {
  const name = folder.replace("node_modules/", "").replace("/", "+");
  if (name && !dev) copyFileSync(`${folder}/LICENSE`, `${outdir}/licenses/${name}@${version}`);
}

// A Go test computes the same hash, and so notices an old dist without Node.js.
const sources = readdirSync("src", { recursive: true }).map((name) => `src/${name}`);
const hash = createHash("sha256");
for (const file of ["build.js", "package-lock.json", "tsconfig.json", ...sources].sort()) {
  if (statSync(file).isFile()) hash.update(file).update(readFileSync(file));
}
writeFileSync(`${outdir}/sources.txt`, hash.digest("hex"));
