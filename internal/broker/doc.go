// Package broker is the server side of MQTT 5.0, 3.1.1 and 3.1.
//
// It takes connections, which are TLS 1.2 or better or nothing, finds out by
// their first bytes whether they speak MQTT or HTTP, and serves sessions: over
// TLS, over WebSocket, and messages one by one over HTTPS. What it acknowledges
// the engine has kept; what it delivers the client's grant allows at that
// moment; and when a grant is gone, so are the connection, the subscriptions
// and the will behind it.
//
// It does not decide who a client is (auth.Verifier does), does not keep
// messages (engine.Engine does), and opens no socket.
//
// The packages below it serve connections too: admission before a peer is known, and the
// link of a broker that runs in a process of its own.
package broker
