// Package sessionlink lets a node keep its clients' sessions while the leader of their group changes.
//
// A Host runs beside the engine on the leader. A Client runs on every node, the leader included, and
// looks like an engine whose sessions only pause when the link breaks or another node takes over.
// The package neither opens nor authenticates connections.
//
// # The idea
//
// The replicated store has persistent sessions. It does not know who is connected, what clean sessions subscribe to,
// or what was delivered to them: that would cost a commit for each message. The node with the connection knows all that,
// and gives it to each new leader. This is how clients of Chubby or NFSv4 reclaim their locks during a grace period.
//
// A node may resume a session only if it has missed nothing. Its token proves that. The token is a random number, which the Host
// commits to the store when the node first attaches. The nodes with tokens are like Kafka's in-sync replicas. The leader waits
// for each of them. To continue without one, it must first expel that node, by committing the removal of its token. If a node
// attaches and gets a different token than before, it disconnects its clients of that group. Timeouts decide only when to expel,
// so a wrong timeout ends connections and their clean sessions, but leaves no gap in a session that continues.
//
// # Invariants
//
//  1. A node has at most one token in the store. A Host removes the old one before it adds a new one (Host.attach).
//  2. A publication with QoS 1 or 2 succeeds only when each node with a delivery of it has confirmed that, or is
//     expelled (tenant.whenConfirmed). The publisher's node need not confirm: its stream has the delivery before the answer.
//  3. A node gets a session only when the node that had it has confirmed the loss or the close, or is expelled
//     (held.take). So two nodes with tokens never resume the same session.
//  4. Nothing depends on a session until the node that has it has resumed it, or is expelled (resume.go).
//     So no message passes a subscription that is not back yet, and no will of a connected client looks due.
//  5. A node counts as expelled only when the removal of its token is committed (holder.expel). So every later
//     leader knows, and a deposed one cannot expel.
//  6. Between one Client and one Host, frames arrive in order and once, over any number of links (stream).
//  7. A Client keeps each request until it has the answer, and repeats it to the next Host under the same number (group.resume).
//     The exception is a publication with QoS 0 that may have arrived.
//
// By 2 to 5, a node with a valid token has every acknowledged message of its sessions, and still owns them.
// By 7, a publication may reach two leaders. Its token and number are its engine.Origin, which makes it idempotent: a commit lists
// the origins that it stores, and a node remembers those that it has delivered (inbox). Both forget an origin once a later
// publication says that its sender has the answer.
//
// # An example
//
// A client on node P publishes. Clean sessions on nodes A and B subscribe, and so does a persistent session.
//
//	P → leader 1     request 7
//	leader 1         commits the queued message with origin (P, 7), and sends it to A and B
//	A → leader 1     confirms; B has not got it, so P has no answer (2)
//	leader 1         fails
//	leader 2         loads the tokens of P, A and B, and the origin (P, 7)
//	P, A → leader 2  attach, and resume their sessions; P repeats request 7 (7), which waits for B (4)
//	B → leader 2     attaches, and resumes its sessions
//	leader 2         knows (P, 7), so it queues nothing, and sends it to A and B
//	A, B → leader 2  confirm; A drops it as a duplicate, and B delivers it
//	leader 2 → P     answers request 7, and the client gets its PUBACK
//
// If B stays away, leader 2 expels it (5) and continues. When B returns, it gets a new token and disconnects its
// subscriber, which therefore sees the end of its session instead of a gap.
//
// # Why there is package remoteengine too
//
// The server's own consumers must see each broken link, because they report the messages with QoS 0 that it may have
// lost. They also have queues, so no publisher should wait for them. They use remoteengine, which has no tokens and repeats
// nothing. A Client also uses it for all calls that neither publish nor need a session.
package sessionlink
