// Asks the reference implementation of JSONata what it makes of the expressions that
// params.file says it makes something of.
import fs from "node:fs";
import jsonata from "jsonata";
import { params, report } from "./lib.mjs";

const { values, cases } = JSON.parse(fs.readFileSync(params.file, "utf8"));
const wrong = [];
for (const c of cases) {
  let got = { expression: c.expression };
  try {
    const v = await jsonata(c.expression).evaluate(undefined, structuredClone(values));
    if (typeof v === "number" && !Number.isFinite(v)) got.fails = true; // which JSON does not have
    else if (v !== undefined) got.yields = JSON.parse(JSON.stringify(v));
  } catch {
    got.fails = true;
  }
  if (JSON.stringify(got) !== JSON.stringify(c)) wrong.push([c, got]);
}
report("cases", cases.length > 200);
report("wrong", wrong);
