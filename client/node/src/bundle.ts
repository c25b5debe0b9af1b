/**
 * Lets the module load in an ES module that esbuild has bundled. There, CommonJS code such as
 * grpc-js can only load the modules of Node through a global `require`.
 */
const scope = globalThis as { require?: unknown };
let isLent = false;

try {
  require("node:os");
} catch {
  scope.require = (process as { getBuiltinModule?: unknown }).getBuiltinModule;
  isLent = true;
}

/** Removes the global again. Call it after all imports. */
export function restoreGlobals(): void {
  if (isLent) delete scope.require;
}
