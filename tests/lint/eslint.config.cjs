// The rules of `tests/lint.sh eslint`, which sets NODE_PATH to the packages of package.json.
const js = require("@eslint/js");
const globals = require("globals");

module.exports = [
  js.configs.recommended,
  { rules: { "no-unused-vars": ["error", { varsIgnorePattern: "^_$", argsIgnorePattern: "^_$" }] } },
  { files: ["server/page/**"], languageOptions: { globals: globals.browser } },
  { ignores: ["server/page/**"], languageOptions: { globals: globals.node } },
];
