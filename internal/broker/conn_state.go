package broker

import (
	"sync/atomic"
	"time"

	"github.com/keepmq/keepmq/internal/base/netpoll"
	"github.com/keepmq/keepmq/internal/mqtt"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/deflate"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// terms are what CONNECT and CONNACK agreed on. They are constant from then on.
type terms struct {
	version     mqtt.Version
	bridge      bool // CONNECT had the bridge bit
	persistent  bool
	lasting     bool // its session outlasts reconnectTime
	problemInfo bool
	clientMax   uint32 // largest packet the client accepts
	maxPacket   uint32 // largest packet from the client
	keepAlive   time.Duration
	window      int       // QoS 1 and 2 messages in flight to the client
	quota       int       // QoS 1 and 2 messages in flight from the client
	aliasMax    int       // topic aliases the client accepts
	enhanced    *enhanced // nil: CONNECT named no authentication method
}

// hold is the session that a connection holds. It is set by connect.
type hold struct {
	id     engine.SessionID
	sess   engine.Session
	expiry time.Duration // changed by the reader at DISCONNECT
	will   *engine.Will
	ended  atomic.Bool // the engine has ended the session: the will is ours
}

// standing is whom a connection belongs to and what it may do.
type standing struct {
	grant  atomic.Pointer[auth.Grant]
	limits atomic.Pointer[quota.Limits] // what the grant and the installation allow
	// checked is one more than the changes that had been seen when the grant was confirmed; 0: it is in doubt.
	checked atomic.Uint64
	// doubted is pauses.doubted for this connection alone. It is written under pauses.mu, and only grows.
	doubted atomic.Uint64

	tenant  *tenant // its organisation
	group   *group  // its device type, or what other clients of its kind share
	older   *conn   // with younger, a list of those of one owner; guarded by b.mu
	younger *conn
}

// deadlines end a connection that is silent or whose credential has expired.
type deadlines struct {
	heard atomic.Int64 // since when the client is silent, as a quota.Moment; 0: we are not listening
	alive *time.Timer  // for CONNECT, then for the keep alive
	until *time.Timer  // for the end of the credential
}

// inbound is the state of the goroutine that reads a connection. No other may use it.
type inbound struct {
	worker   *netpoll.Worker // nil: it has a goroutine of its own
	in       inbuf
	at       quota.Moment // see now
	work     *scratch
	aliases  map[uint16]string
	known    *known // nil: it has published nothing yet
	messages quota.Bucket
	bytes    quota.Bucket
	unpacker *deflate.Unpacker // nil: the client does not compress
}

// meters count the traffic and the refusals of a connection.
type meters struct {
	since  int64         // when it was let in, in Unix nanoseconds; others read it with b.mu
	sent   atomic.Uint64 // a load: since Traffic looked
	before atomic.Uint64 // a load: in the minute before that

	published atomic.Uint64 // messages from the client
	received  atomic.Uint64 // bytes from the client
	written   atomic.Uint64 // bytes to it
	counted   atomic.Uint64 // of both, those that Carried has told

	refusalLogged    atomic.Int64 // when a refused message was logged, in Unix seconds
	refusalsUnlogged atomic.Int64 // since then
}
