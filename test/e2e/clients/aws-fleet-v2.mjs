// A thing and its backend, with AWS's second SDK as it is, over MQTT 3.1.1 or 5.
import sdk from "aws-iot-device-sdk-v2";
import assert from "node:assert/strict";
import { Queue, event, params, report } from "./lib.mjs";

const { io, iot, iotidentity, iotjobs, iotshadow, mqtt, mqtt5 } = sdk;
const thingName = params.thing, isV5 = params.protocol === "5";
let interruptions = 0;
setInterval(() => {}, 1000); // the native client does not keep Node running

async function connect(config) {
  if (!isV5) {
    const connection = new mqtt.MqttClient().new_connection(config);
    connection.on("interrupt", () => interruptions++);
    await connection.connect();
    return connection;
  }
  const client = new mqtt5.Mqtt5Client(config);
  client.on("disconnection", () => interruptions++);
  client.start();
  await event(client, "connectionSuccess");
  return client;
}

function thingConfig() {
  if (isV5) {
    return iot.AwsIotMqtt5ClientConfigBuilder.newDirectMqttBuilderWithMtlsFromPath("localhost", params.cert, params.key)
      .withCertificateAuthorityFromPath(undefined, params.ca).withPort(params.port)
      .withConnectProperties({ clientId: thingName, keepAliveIntervalSeconds: 120 }).build();
  }
  return iot.AwsIotMqttConnectionConfigBuilder.new_mtls_builder_from_path(params.cert, params.key)
    .with_certificate_authority_from_path(undefined, params.ca).with_endpoint("localhost").with_port(params.port)
    .with_client_id(thingName).with_clean_session(false).build();
}

function backendConfig() {
  const { clientId, username, password } = params.backend;
  const options = new io.TlsContextOptions();
  options.override_default_trust_store_from_path(undefined, params.ca);
  const tls = new io.ClientTlsContext(options);
  if (isV5) {
    const connectProperties = { clientId, username, password: Buffer.from(password), keepAliveIntervalSeconds: 120 };
    return { hostName: "localhost", port: params.port, tlsCtx: tls, connectProperties };
  }
  return { host_name: "localhost", port: params.port, tls_ctx: tls, socket_options: new io.SocketOptions(), client_id: clientId, username, password };
}

function service(kind, client) {
  const options = { maxRequestResponseSubscriptions: 6, maxStreamingSubscriptions: 2, operationTimeoutInSeconds: 30 };
  return isV5 ? kind.newFromMqtt5(client, options) : kind.newFromMqtt311(client, options);
}

async function follow(stream) {
  const messages = new Queue();
  stream.on("incomingPublish", ({ message }) => messages.push(message));
  stream.open();
  await event(stream, "subscriptionStatus");
  return messages;
}

const rejects = (request, code) => assert.rejects(request, (error) => error.modeledError?.code === code);
const device = await connect(thingConfig());
const publish = (topicName, payload) => (isV5 ? device.publish({ topicName, payload, qos: 1 }) : device.publish(topicName, payload, 1));

const jobs = service(iotjobs.IotJobsClientv2, device);
assert.equal((await jobs.getPendingJobExecutions({ thingName })).queuedJobs.length, 2);
const { execution: first } = await jobs.startNextPendingJobExecution({ thingName, stepTimeoutInMinutes: 5 });
const next = await follow(jobs.createNextJobExecutionChangedStream({ thingName }));
const job = { thingName, jobId: first.jobId };
assert.equal((await jobs.describeJobExecution(job)).execution.status, "IN_PROGRESS");
await rejects(jobs.updateJobExecution({ ...job, status: "SUCCEEDED", expectedVersion: 9 }), "VersionMismatch");
await jobs.updateJobExecution({ ...job, status: "SUCCEEDED", expectedVersion: first.versionNumber });
const { execution: second } = await next.next("the second job");
await jobs.updateJobExecution({ thingName, jobId: second.jobId, status: "FAILED", statusDetails: { reason: "busy" } });
assert.equal((await next.next("no job")).execution, undefined);
report("jobs", [first.jobDocument.operation, second.jobDocument.operation]);

const shadows = service(iotshadow.IotShadowClientv2, device);
const backend = service(iotshadow.IotShadowClientv2, await connect(backendConfig()));
const motor = { thingName, shadowName: "motor" };
await rejects(shadows.getNamedShadow({ ...motor }), 404);
const deltas = await follow(shadows.createNamedShadowDeltaUpdatedStream(motor));
const documents = await follow(backend.createNamedShadowUpdatedStream(motor));
await backend.updateNamedShadow({ ...motor, state: { desired: { rpm: 900 } } });
const { state, version } = await deltas.next("a delta");
report("delta", state);
await shadows.updateNamedShadow({ ...motor, version, state: { reported: state } });
report("documents", (await documents.take(2))[1].current.state);
await rejects(backend.updateNamedShadow({ ...motor, version, state: { desired: {} } }), 409);
await backend.deleteNamedShadow({ ...motor });
await shadows.updateShadow({ thingName, state: { reported: { on: true } } });
assert.deepEqual((await backend.getShadow({ thingName })).state, { reported: { on: true } });

await assert.rejects(service(iotidentity.IotIdentityClientv2, device).createKeysAndCertificate({}),
  (error) => /SUBSCRIBE_FAILURE/.test(error.internalError?.error_name ?? error.internalError) || error.modeledError?.statusCode === 403);
if (isV5) {
  assert.equal((await publish("$aws/certificates/create/json", "{}")).reasonCode, mqtt5.PubackReasonCode.NotAuthorized);
} else {
  // The older client publishes although its subscription was refused.
  const identity = new iotidentity.IotIdentityClient(device), rejections = new Queue();
  await identity.subscribeToCreateKeysAndCertificateRejected({}, 1, (_, answer) => rejections.push(answer));
  await identity.publishCreateKeysAndCertificate({}, 1);
  assert.equal((await rejections.next("the rejection")).statusCode, 403);
}

await publish(`$aws/rules/store/dt/${thingName}`, '{"kwh": 1.5}');
report("interruptions", interruptions);
process.exit(0);
