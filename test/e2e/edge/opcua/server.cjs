// An OPC UA server for the tests, served by node-opcua.
//
// It runs in a folder with cert.pem and key.pem, and prints its port. Each line of standard
// input is a JSON list of a command and its arguments, and gets one line of JSON as answer.
// The source's name, which is part of a session's name, selects a quirk of real PLCs.
"use strict";

const answer = (value) => process.stdout.write(JSON.stringify(value ?? null) + "\n");
console.log = console.error;

// The server's clock can be set.
const RealDate = Date;
let clockOffset = 0;
globalThis.Date = new Proxy(RealDate, {
  construct: (target, args) => (args.length ? new target(...args) : new target(target.now() + clockOffset)),
  get: (target, key) => (key === "now" ? () => target.now() + clockOffset : target[key]),
});

const readline = require("node:readline");
const { ensureDatatypeExtracted } = require("node-opcua-address-space");
const { OPCUACertificateManager } = require("node-opcua-certificate-manager");
const { OPCUAServer } = require("node-opcua-server");
const { StatusCodes } = require("node-opcua-status-code");
const { ServiceFault } = require("node-opcua-types");
const { DataType, VariantArrayType } = require("node-opcua-variant");

// quirks may change a request, or return the status with which to refuse it.
const quirks = {
  nosubscriptions: (kind) => kind === "CreateSubscriptionRequest" && "BadTooManySubscriptions",
  nopublish: (kind) => kind === "PublishRequest" && "BadServiceUnsupported",
  norepublish: (kind) => kind === "RepublishRequest" && "BadMessageNotAvailable",
  fewoperations: (kind, request) => (request.nodesToRead ?? request.itemsToCreate)?.length > 2 && "BadTooManyOperations",
  shortqueue: (kind, request) => request.itemsToCreate?.forEach((item) => (item.requestedParameters.queueSize = 2)),
  noqueue: (kind, request) => {
    request.itemsToCreate?.forEach((item) => (item.requestedParameters.queueSize = 1));
    if (kind === "CreateSubscriptionRequest") request.requestedPublishingInterval = 60000;
  },
  plainwrites: (kind, request) =>
    request.nodesToWrite?.some(({ value }) => value.sourceTimestamp || value.serverTimestamp) && "BadWriteNotSupported",
  writetimeout: (kind) => kind === "WriteRequest" && "BadTimeout",
  slow: (kind, request) => request.itemsToCreate?.forEach((item) => (item.requestedParameters.samplingInterval = 1000)),
};

const sourceOf = (session) => session.sessionName.split(" ")[1];
const requests = {}; // counts by source and kind

class Server extends OPCUAServer {
  on_request(message, channel) {
    const { request } = message;
    const session = this.getSession(request.requestHeader.authenticationToken);
    if (!session) return super.on_request(message, channel);
    const key = `${sourceOf(session)} ${request.schema.name}`;
    requests[key] = (requests[key] ?? 0) + 1;
    const status = quirks[sourceOf(session)]?.(request.schema.name, request);
    if (!status) return super.on_request(message, channel);
    channel.send_response("MSG", new ServiceFault({ responseHeader: { serviceResult: StatusCodes[status] } }), message);
  }
}

const certificates = new OPCUACertificateManager({ rootFolder: "pki", automaticallyAcceptUnknownCertificate: true });
const server = new Server({
  host: "127.0.0.1",
  hostname: "127.0.0.1",
  port: 0,
  serverInfo: { applicationUri: "urn:plc" },
  certificateFile: "cert.pem",
  privateKeyFile: "key.pem",
  serverCertificateManager: certificates,
  userCertificateManager: certificates,
  userManager: { isValidUser: (user, password) => user === "reader" && password === "open sesame" },
  defaultSecureTokenLifetime: Number(process.argv[2] ?? 600000),
  maxConnectionsPerEndpoint: 200,
  serverCapabilities: {
    maxSessions: 200,
    maxMonitoredItemsPerSubscription: 20,
    maxBrowseContinuationPoints: 2,
    minSupportedSampleRate: 50,
    operationLimits: { maxNodesPerRead: 40, maxMonitoredItemsPerCall: 8 },
  },
});

let space, plant, press;

function add(name, value, { namespace = plant, parent = press, dataType = value.dataType } = {}) {
  const valueRank = value.dimensions?.length ?? (value.arrayType ? 1 : -1);
  const node = namespace.addVariable({ componentOf: parent, browseName: name, nodeId: `s=${name}`, dataType, valueRank });
  node.setValueFromSource(value);
  return node;
}

function addStructure(browseName, subtypeOf, partialDefinition) {
  const type = plant.createDataType({ browseName, subtypeOf, partialDefinition, isAbstract: false });
  plant.addObject({ browseName: { name: "Default Binary", namespaceIndex: 0 }, encodingOf: type, typeDefinition: "DataTypeEncodingType" });
  return type;
}

const double = (value) => ({ dataType: DataType.Double, value });
const field = (name, type, valueRank = -1) => ({ name, dataType: (type.nodeId ? type : space.findDataType(type)).nodeId, valueRank });

async function addValues() {
  const mode = plant.addEnumerationType({ browseName: "Mode", enumeration: ["Off", "Manual", "Auto"] });
  const axis = addStructure("Axis", "Structure", [field("Speed", "Float"), field("Homed", "Boolean")]);
  const robot = addStructure("Robot", "Structure", [
    field("Name", "String"), field("Mode", mode), field("Cycle", "Duration"), field("Base", axis), field("Arms", axis, 1), field("Limits", "Range"),
  ]);
  delete space.$$extraDataTypeManager; // it knows only the types that existed at the start
  await ensureDatatypeExtracted(space);
  const value = space.constructExtensionObject(robot, {
    name: "R2", mode: 2, cycle: 1.5, base: { speed: 21.3, homed: true }, arms: [{ speed: 1 }, { speed: 2, homed: true }], limits: { low: -1, high: 1 },
  });
  const axes = [3, 4].map((speed) => space.constructExtensionObject(axis, { speed }));
  const array = VariantArrayType.Array;
  add("Robot", { dataType: DataType.ExtensionObject, value }, { dataType: robot });
  add("Axes", { dataType: DataType.ExtensionObject, arrayType: array, value: axes }, { dataType: axis });
  add("Mode", { dataType: DataType.Int32, value: 1 }, { dataType: mode });
  add("Total", { dataType: DataType.UInt64, arrayType: VariantArrayType.Scalar, value: [0xffffffff, 0xfffffffe] });
  add("Firmware", { dataType: DataType.String, value: "1.10" });
  add("Tag", { dataType: DataType.ByteString, value: Buffer.from([0xde, 0xad]) });
  add("Photo", { dataType: DataType.ByteString, value: Buffer.alloc(1000) });
  add("Film", { dataType: DataType.ByteString, value: Buffer.alloc(3 << 20) });
  add("Grid", { dataType: DataType.Int16, arrayType: VariantArrayType.Matrix, dimensions: [2, 3], value: [1, 2, 3, 4, 5, -6] });
  add("Wave", { dataType: DataType.Byte, arrayType: array, value: Buffer.alloc(5000) });
  // More children than one answer to Browse holds.
  const store = plant.addObject({ organizedBy: space.rootFolder.objects, browseName: "Store" });
  for (let i = 0; i < 510; i++) add(`Bin${i}`, double(i), { parent: store });
}

const find = (name) => plant.findNode(`s=${name}`);
const sessions = (source) => Object.values(server.engine._sessions).filter((session) => sourceOf(session) === source);
const subscriptions = (source) => sessions(source).flatMap((session) => session.publishEngine.subscriptions);
const items = (all) => all.flatMap((subscription) => Object.values(subscription.monitoredItems));

const commands = {
  // set writes values to a node, which it creates if need be. Their source timestamp is age ms old.
  set(name, values, age = 0, status = "Good") {
    const node = find(name) ?? add(name, double(values[0]));
    for (const value of values) node.setValueFromSource(double(value), StatusCodes[status], new Date(Date.now() - age));
  },
  // count makes a node count up every few ms, with the real time in its value.
  count(name, every) {
    const node = add(name, double(RealDate.now()));
    setInterval(() => node.setValueFromSource(double(RealDate.now()), StatusCodes.Good, new Date()), every);
  },
  // declare adds a node that has a data type, and no value yet.
  declare: (name, dataType) => void plant.addVariable({ componentOf: press, browseName: name, nodeId: `s=${name}`, dataType }),
  remove: (name) => void space.deleteNode(find(name)),
  addNamespace: (uri, name, value) => add(name, double(value), { namespace: space.registerNamespace(uri) }).nodeId.namespace,
  // swapNamespaces lets two URIs trade their indexes, and their nodes of one name their values.
  swapNamespaces(first, second, name) {
    const [a, b] = [first, second].map((uri) => space.getNamespace(uri));
    const [x, y] = [a, b].map((namespace) => namespace.findNode(`s=${name}`));
    const [p, q] = [x, y].map((node) => node.readValue().value.value);
    [a.namespaceUri, b.namespaceUri] = [second, first];
    x.setValueFromSource(double(q));
    y.setValueFromSource(double(p));
  },
  setClock: (ms) => void (clockOffset = ms),
  sessions: (source) => sessions(source).length,
  items: (source) => items(subscriptions(source)).length,
  // published counts the messages after the first, which has the initial values.
  published: (source) => subscriptions(source)[0].subscriptionDiagnostics.nextSequenceNumber - 2,
  renewals: () => Math.max(...Object.values(server.engine._sessions).map((session) => session.channel.securityTokenCount - 1)),
  disableItems: (source) => items(subscriptions(source)).forEach((item) => item.setMonitoringMode(0)),
  requests: (source, kind) => requests[`${source} ${kind}Request`] ?? 0,
  deleteSubscriptions: (source) => sessions(source).forEach((s) => s.publishEngine.subscriptions.forEach((x) => s.deleteSubscription(x.id))),
  closeSessions: (source) => sessions(source).forEach((s) => server.engine.closeSession(s.authenticationToken, true, "Forcing")),
  // sample makes a node's items see values at once, as a fast machine does between two publications.
  sample(name, values) {
    const node = find(name);
    const all = Object.values(server.engine._sessions).flatMap((session) => session.publishEngine.subscriptions);
    const watching = items(all).filter((item) => item.node === node);
    for (const value of values) {
      node.setValueFromSource(double(value));
      watching.forEach((item) => item.recordValue(node.readValue().clone()));
    }
  },
};

async function main() {
  await server.initialize();
  space = server.engine.addressSpace;
  plant = space.registerNamespace("urn:plant;1");
  press = plant.addObject({ organizedBy: space.rootFolder.objects, browseName: "Press" });
  await addValues();
  await server.start();
  answer(server.endpoints[0].port);
  for await (const line of readline.createInterface({ input: process.stdin })) {
    const [command, ...args] = JSON.parse(line);
    answer(commands[command](...args));
  }
  process.exit(0);
}

main();
