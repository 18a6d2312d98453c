// Every call about schemas, interfaces and states that the older SDK of the Watson IoT
// Platform makes: it has names of its own for them, and sends files itself.
import { mkdtempSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { report } from "./lib.mjs";

const dir = mkdtempSync(join(tmpdir(), "schemas-"));

// schema writes the schema of an object with one number, and returns its file.
function schema(name) {
  const file = join(dir, `${name}.json`);
  writeFileSync(file, JSON.stringify({ type: "object", properties: { [name]: { type: "number", default: 0 } }, required: [name] }));
  return file;
}

export async function interfaces(call) {
  await call("registerDeviceType", "older", "Older", {}, {});
  const s = await call("addDraftSchema", "event", schema("t"), "What is sent");
  await call("updateDraftSchema", s.id, "events", "What a sensor sends");
  await call("updateDraftSchemaContent", s.id, schema("t"));
  report("draft schema", [(await call("getDraftSchema", s.id)).name, (await call("getDraftSchemas")).results.length, Object.keys((await call("getDraftSchemaContent", s.id)).properties)]);
  const e = await call("addDraftEventTypes", "reading", s.id, "A reading");
  await call("updateDraftEventTypes", e.id, s.id, "readings", "Readings");
  report("draft event type", [(await call("getDraftEventType", e.id)).name, (await call("getDraftEventTypes")).results.length]);
  const p = await call("addPhysicalInterface", "sensor", "A sensor");
  await call("updatePhysicalInterface", p.id, "sensors", "Sensors");
  await call("addPhysicalInterfaceEventMapping", p.id, "e", e.id);
  await call("addPhysicalInterfaceEventMapping", p.id, "spare", e.id);
  await call("removePhysicalInterfaceEventMapping", p.id, "spare");
  report("draft physical interface", [(await call("getPhysicalInterface", p.id)).name, (await call("getPhysicalInterfaces")).results.length, (await call("getPhysicalInterfaceEventMapping", p.id)).map((x) => x.eventId)]);
  const state = await call("addDraftSchema", "state", schema("temperature"), "What is known");
  const l = await call("addLogicalInterface", "thermometer", "Celsius", state.id);
  await call("updateLogicalInterface", l.id, "thermometers", "In Celsius", state.id);
  report("draft logical interface", [(await call("getLogicalInterface", l.id)).name, (await call("getLogicalInterfaces")).results.length]);

  await call("addPhysicalInterfaceforDeviceType", "older", { id: p.id });
  await call("associateLogicalInterfaceToDeviceType", "older", { id: l.id });
  const mapping = { logicalInterfaceId: l.id, notificationStrategy: "never", propertyMappings: { e: { temperature: "$event.t" } } };
  await call("addMappingsforDeviceType", "older", mapping);
  await call("updateMappingsforLogicalInterfaceForDeviceType", "older", l.id, mapping);
  report("draft type", [(await call("getPhysicalInterfaceforDeviceType", "older")).id === p.id, (await call("getDraftLogicalInterfacesforDeviceType", "older")).length,
    (await call("getMappingsforDeviceType", "older")).length, (await call("getMappingsforLogicalInterfaceForDeviceType", "older", l.id)).version,
    (await call("getDraftDeviceTypes", l.id)).results.map((t) => t.id)]);
  report("valid", (await call("performOperationOnDraftDeviceType", "older", "validate-configuration")).failures);
  await call("performOperationOnLogicalInterface", l.id, "activate-configuration");
  report("active parts", [(await call("getSchema", s.id)).version, (await call("getSchemas")).results.length, Object.keys((await call("getSchemaContent", s.id)).properties),
    (await call("getActiveEventType", e.id)).name, (await call("getActiveEventTypes")).results.length,
    (await call("getActivePhysicalInterface", p.id)).name, (await call("getActivePhysicalInterfaces")).results.length, (await call("getActivePhysicalInterfaceEventMapping", p.id)).length,
    (await call("getActiveLogicalInterface", l.id)).name, (await call("getActiveLogicalInterfaces")).results.length,
    (await call("getLogicalInterfacesforDeviceType", "older")).length, (await call("getPhysicalInterfacesforDeviceType", "older")).version]);
  await call("registerDevice", "older", "o1");
  report("first state", (await call("getDeviceState", "older", "o1", l.id)).state);
  await call("unregisterDevice", "older", "o1");

  await call("performOperationOnActiveLogicalInterface", l.id, "deactivate-configuration");
  await call("performOperationOnDraftDeviceType", "older", "activate-configuration");
  await call("performOperationOnActiveDeviceType", "older", "deactivate-configuration");
  await call("removeMappingsFromDeviceType", "older", l.id);
  await call("removeLogicalInterfaceFromDeviceType", "older", l.id);
  await call("removePhysicalInterfaceFromDeviceType", "older");
  await call("deleteLogicalInterface", l.id);
  await call("deletePhysicalInterface", p.id);
  await call("deleteDraftEventTypes", e.id);
  for (const one of [s, state]) await call("deleteDraftSchema", one.id);
  await call("deleteDeviceType", "older");
}
