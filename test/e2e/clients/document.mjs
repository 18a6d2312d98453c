// The API's document, as a linter that others wrote finds it.
import { createConfig, lintFromString } from "@redocly/openapi-core";
import { params, report } from "./lib.mjs";

const at = `https://localhost:${params.https}/api/v1/openapi.json`;
const source = await (await fetch(at)).text();
const more = ["operation-operationId", "operation-singular-tag", "operation-tag-defined", "tag-description", "parameter-description",
  "no-unused-components", "no-required-schema-properties-undefined", "no-ambiguous-paths", "no-enum-type-mismatch",
  "no-invalid-media-type-examples", "no-invalid-schema-examples", "no-invalid-parameter-examples"];
const config = await createConfig({ extends: ["recommended-strict"], rules: Object.fromEntries(more.map((rule) => [rule, "error"])) });
const problems = await lintFromString({ source, absoluteRef: "openapi.json", config });
report("operations", Object.values(JSON.parse(source).paths).flatMap((path) => Object.keys(path)).length > 100);
report("problems", problems.slice(0, 20).map((p) => `${p.ruleId}: ${p.message} ${p.location[0]?.pointer}`));
process.exit(0);
