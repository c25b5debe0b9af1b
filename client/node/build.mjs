// Builds dist/. npm runs this whenever it packs the module, or installs it from its source.
import { execFileSync, execSync } from "node:child_process";
import { existsSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { fileURLToPath } from "node:url";

const require = createRequire(import.meta.url);
process.chdir(fileURLToPath(new URL(".", import.meta.url)));
/** @type {import("node:child_process").CommonExecOptions} */
const toStderr = { stdio: ["ignore", 2, 2] }; // scripts read the output of `npm pack`

// npm installs no dependencies into a directory that it only links or packs. The flags override
// those of the outer command, which arrive in the environment.
const { dependencies, devDependencies } = JSON.parse(readFileSync("package.json", "utf8"));
const names = Object.keys({ ...dependencies, ...devDependencies });
if (!names.every((name) => existsSync(`node_modules/${name}`))) {
  execSync("npm install --prefix . --include=dev --ignore-scripts --no-save --no-audit --no-fund "
    + "--no-global --no-dry-run --no-package-lock-only", toStderr);
}

rmSync("dist", { recursive: true, force: true });
execFileSync(process.execPath, [require.resolve("typescript/bin/tsc")], toStderr);
const protocol = require("protobufjs").loadSync("../../proto/replog.proto");
writeFileSync("dist/protocol.json", JSON.stringify(protocol));
