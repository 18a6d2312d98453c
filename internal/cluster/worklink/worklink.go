// Package worklink is the runtime of partition workers: it starts, replaces, fences and drains them.
//
// A worker consumes the messages of one partition for a service of control: the history with its alarms, device
// states, latest events or a route. The service has the database and the settings, and the worker has the session.
// They talk through Methods only, so the worker can run in either of two places:
//
//   - On the node that leads the partition, over one connection, the link. Messages are then processed where
//     they are stored, and control gets a few calls for each batch.
//   - In control's own process, as on a single server. A call is then a function call, and nothing is encoded.
//
// Control has a Slot for each worker that it wants, and a leader has a Host for those that it runs:
//
//	control                               the partition's leader
//	Slot.Start   -- dial ------------->   Host.Serve
//	Config.Bind  <-- get settings -----   Worker.Start claims the session
//	             <-- worker.started ---
//	             <-- calls both ways ->
//	Slot.Stop    -- worker.stop ------>   Worker.Finish saves what is in memory
//	the fence    <-- close ------------
//
// # Invariants
//
//  1. The link is a remote worker's lease. It breaks when either end loses its leadership or falls silent, and is never
//     resumed. The worker finishes then, and control starts a new one from what is stored.
//  2. A Slot fences a worker before it starts the next: the link is closed, all of its calls to control have
//     returned, and the service has revoked whatever lets the worker write elsewhere.
//  3. Each Start of a Worker is followed by exactly one Finish, also if it has failed.
//
// The runtime does not promise that a fenced worker has stopped, because its node may be frozen. So whatever must
// happen once is committed together with the queue's offset, in a place that refuses a fenced worker. On one node,
// Host.Supersede keeps a fenced worker from claiming the session back from its successor.
//
// # Example
//
// A recorder on node A has stored the events up to offset 40, and has read 41 to 50, when A freezes. The link falls
// silent, so control closes it and revokes the recorder's grant at the history's stores. Node B is elected. The Slot
// starts a recorder there, which finds the position 40 and stores 41 to 50. When A wakes, the stores refuse its batch
// and its calls to control fail, so it finishes. Had its batch arrived before the revocation, B would have found the
// position 50: by invariant 2, B reads the position only after A can no longer change it.
//
// Messages with QoS 0 that were in A's memory are lost. A leader that hands over in good order calls Host.Drain
// first, so that its workers can save those while the engine and the links still work.
package worklink

import (
	"context"
	"time"

	"github.com/keepmq/keepmq/internal/cluster/rpc"
)

// timeout is how long a worker on another node may take to start or to finish.
const timeout = 15 * time.Second

const (
	callStarted rpc.Method[rpc.Error, struct{}] = "worker.started"
	noticeStop  rpc.Notice[bool]                = "worker.stop" // true: abort
)

// A Worker consumes the messages of a partition. A Worker on a leader is started once. A Worker in control's
// process is started again after Finish, so it can keep messages in memory from one session to the next.
type Worker interface {
	// Handle adds the methods that control may call. It is called once, before Start.
	Handle(*Mux)
	// Start gets the settings from control, claims the session and begins the work. ctx may end before Finish is called.
	// The worker is replaced when lost is closed. A worker that recovers by itself returns a nil channel.
	Start(ctx context.Context, control Peer) (lost <-chan struct{}, err error)
	// Finish stops the work and saves what is left. With abort, it interrupts a write that is under way.
	// It can still call control, unless the link has broken.
	Finish(ctx context.Context, abort bool)
}
