// Package broker is the server side of MQTT 5.0, 3.1.1 and 3.1.
//
// It accepts only connections with TLS 1.2 or later, detects from their first
// bytes whether they speak MQTT or HTTP, and serves sessions over TLS and over
// WebSocket, and single messages over HTTPS. It acknowledges a message only once
// the engine has stored it. It delivers a message only if the client's grant
// allows it at that moment. When a grant is revoked, the connection, the
// subscriptions and the will that depend on it are removed too.
//
// It does not decide who a client is (auth.Verifier does), does not keep
// messages (engine.Engine does), and opens no socket.
//
// The packages below it serve connections too: admission before a peer is known, and the
// link of a broker that runs in a process of its own.
package broker
