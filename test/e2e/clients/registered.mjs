// A thing with AWS's SDK as it is. It reports its state, sends a reading, and stays until it is disconnected.
import aws from "aws-iot-device-sdk";
import { params, report } from "./lib.mjs";

const device = aws.device({
  host: "localhost", port: params.at ?? params.port, ALPNProtocols: params.alpn, clientId: params.thing,
  caPath: params.ca, certPath: params.cert, keyPath: params.key,
});
const update = `$aws/things/${params.thing}/shadow/update`;
device.on("error", (error) => console.log(`connection: ${error}`));
device.once("connect", () => device.subscribe(`${update}/accepted`, { qos: 1 }, () => {
  device.publish(`dt/${params.thing}`, '{"level":42}', { qos: 1 });
  device.publish(update, '{"state":{"reported":{"on":true}}}', { qos: 1 });
}));
device.once("message", (_, payload) => report("accepted", JSON.parse(payload).state));
device.once("close", () => {
  report("closed", true);
  device.end(true);
});
