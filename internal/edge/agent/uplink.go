package agent

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strconv"
	"time"

	"github.com/keepmq/keepmq/internal/base/sleep"
	"github.com/keepmq/keepmq/internal/mqtt"
	"github.com/keepmq/keepmq/internal/mqtt/client"
)

// An uplink brings the spool's readings to the server: none lost, none twice, and
// in order unless liveFirst says otherwise (see turn.go).
// It publishes with QoS 2 in a persistent session. The packet id
// follows from the reading's number, so that after a restart both sides mean
// the same reading, and a reading that the server has taken (PUBREC) is so
// recorded on disk before the server is told to forget its packet id (PUBREL).
type uplink struct {
	spool    *spool
	position position // the durable one
	sent     uint64   // what may have been sent, by this process or the last
	dial     func(context.Context) (*client.Client, error)
	reset    func(context.Context) error // starts a clean session
	topic    func(source string) string
	renewed  <-chan struct{} // there is a newer certificate: connect again
	log      *slog.Logger
	backoff  sleep.Backoff

	refused   *refusedDevices // nil: nobody else asks
	liveFirst func() bool     // nil: never
	note      func(error)     // told nil on connecting, and why a connection failed; may be nil

	batch   func() time.Duration // how long readings may wait; nil: not at all
	hurried func() bool          // whether readings reach the spool before their batch is due; nil: never
	// These two are the timeline's. If they are nil, readings are sent as they are spooled.
	settleTimes func(serverTime time.Time) error
	payloadOf   func(record) ([]byte, error)
}

// packetID is never 0, and differs for any two readings within the window.
func packetID(seq uint64) uint16 { return uint16((seq-1)%mqtt.MaxPacketID + 1) }

func newUplink(s *spool, p position, u uplink) *uplink {
	u.spool, u.position = s, p
	if u.liveFirst == nil {
		u.liveFirst = func() bool { return false }
	}
	if u.refused == nil {
		u.refused = new(refusedDevices)
	}
	if u.note == nil {
		u.note = func(error) {}
	}
	if u.batch == nil {
		u.batch = func() time.Duration { return 0 }
	}
	if u.hurried == nil {
		u.hurried = func() bool { return false }
	}
	if u.payloadOf == nil {
		u.settleTimes = func(time.Time) error { return nil }
		u.payloadOf = func(r record) ([]byte, error) { return r.payload, nil }
	}
	u.sent = min(p.reach(), s.nextSeq()-1)
	return &u
}

// run keeps the uplink connected until ctx ends.
func (u *uplink) run(ctx context.Context) {
	told := ""
	for ctx.Err() == nil {
		before := u.position.Completed
		err := u.connected(ctx)
		if ctx.Err() != nil {
			return
		}
		if err == nil {
			continue // with a new certificate or session
		}
		u.note(err)
		_ = u.fence() // on a full disk, the next failure tries again
		if u.position.Completed != before {
			u.backoff.Reset()
			told = ""
		}
		pause := u.backoff.Next()
		if text := err.Error(); text != told { // the same once, not once a minute
			u.log.Warn("uplink: not connected; readings are kept on disk", "retry_in", pause, "err", err)
			told = text
		}
		select {
		case <-ctx.Done():
		case <-u.renewed:
		case <-time.After(pause):
		}
	}
}

// connected dials and serves one connection. It returns nil if ctx ended or a
// new certificate, session or setting of the clock asks for a new connection.
func (u *uplink) connected(ctx context.Context) error {
	c, err := u.dial(ctx)
	if err != nil {
		return err
	}
	defer c.Abort()
	if q := c.Server().MaximumQoS; q < 2 {
		return fmt.Errorf("the server offers QoS %d at most, and readings are published with QoS 2", q)
	}
	if err := u.settleTimes(serverTime(c)); err != nil {
		return err
	}
	if rewound, err := u.rewind(ctx, c); rewound || err != nil {
		return err
	}
	// Each reading under way waits for at most one answer.
	f := &flow{uplink: u, c: c, acks: make(chan client.Ack, window), limit: min(window, int(c.Server().ReceiveMaximum))}
	if err := f.resume(ctx); err != nil {
		return err
	}
	u.log.Info("uplink: connected", "client", c.Server().ClientID, "session_present", c.Server().SessionPresent)
	u.note(nil)
	err = f.serve(ctx)
	if err == nil || errors.Is(err, errUnsettled) {
		// The answers that have come need not come again.
		return errors.Join(f.settle(), c.Close(context.WithoutCancel(ctx)))
	}
	return errors.Join(err, f.settle())
}

// serverTime returns the time in the server's CONNACK, or zero if it has none.
func serverTime(c *client.Client) time.Time {
	server := c.Server()
	value, _ := server.Properties.User(mqtt.TimeProperty)
	milliseconds, err := strconv.ParseInt(value, 10, 64)
	if err != nil {
		return time.Time{}
	}
	return time.UnixMilli(milliseconds)
}
