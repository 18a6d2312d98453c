package bridge

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"sync"
	"syscall"
	"time"

	"github.com/keepmq/keepmq/internal/base/background"
	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/mqtt/client"
)

// What a bridge does.
const (
	Stopped    = "stopped"    // it is disabled, or its organisation is
	Connecting = "connecting" // for the first time, or again
	Connected  = "connected"  // messages pass
	Waiting    = "waiting"    // it could not connect, and tries again
)

// A State says how a bridge is doing since this server started.
type State struct {
	Status string
	Since  time.Time // of Status
	Error  string    // the last one, as far as its organisation may know; empty: there was none
	Failed time.Time // when that was
	In     uint64    // messages that this server has taken
	Out    uint64    // messages that the other broker has taken
	Lost   uint64    // messages that one side would never take, and Refusal says why of the last
	// Refusal is what was said of the last lost one.
	Refusal string
	// Retained is the latest comparison, or nil. It is replaced, never changed.
	Retained *Comparison

	cause string // Error without a topic, for alerts, which more people read than bridges
}

// status is the State of one bridge.
type status struct {
	mu sync.Mutex // guards is
	is State

	dropped background.Signal // Lost has grown since the last alert
}

// lose counts a message that the bridge discards, and has the organisation notified.
func (s *status) lose(why string) {
	s.change(func(x *State) { x.Lost, x.Refusal = x.Lost+1, why })
	s.dropped.Notify()
}

func (s *status) get() State {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.is
}

func (s *status) change(f func(*State)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f(&s.is)
}

func (s *status) now(what string) {
	s.change(func(x *State) {
		if x.Status != what {
			x.Status, x.Since = what, time.Now().UTC()
		}
	})
}

func (s *status) failed(err error) {
	cause := explain(err)
	text := cause
	if ended, ok := errors.AsType[*linkError](err); ok && ended.oldest != "" {
		text += "; the oldest message that it had not acknowledged is on " + safetext.Printable(ended.oldest, maxQuoted)
	}
	s.change(func(x *State) {
		x.Status, x.Since = Waiting, time.Now().UTC()
		x.Error, x.cause, x.Failed = text, cause, x.Since
	})
}

// A sideError says which of the two sides an error is of.
type sideError struct {
	side string
	err  error
}

func (e *sideError) Error() string { return e.side + ": " + e.err.Error() }
func (e *sideError) Unwrap() error { return e.err }

// A linkError ends a link, so both sides had accepted the bridge's connections.
type linkError struct {
	err error
	// oldest is the topic of the first message that the other broker had not answered when its connection ended.
	// With MQTT 3.1.1, closing the connection is a broker's only way to refuse a message.
	oldest string
}

func (e *linkError) Error() string { return e.err.Error() }
func (e *linkError) Unwrap() error { return e.err }

func at(side string, err error) error {
	if err == nil {
		return nil
	}
	return &sideError{side, err}
}

// explain says what an organisation may know of an error: not which resolver was
// asked, nor what answers at an address.
func explain(err error) string {
	side := ""
	if e := new(sideError); errors.As(err, &e) {
		side = e.side + ": "
	}
	var refused *client.Refusal
	var dns *net.DNSError
	var alert tls.AlertError
	var timeout interface{ Timeout() bool }
	authority, name, invalid := x509.UnknownAuthorityError{}, x509.HostnameError{}, x509.CertificateInvalidError{}
	switch {
	case errors.As(err, &refused):
		return side + safetext.Printable(refused.Error(), maxQuoted)
	case errors.As(err, &authority):
		return side + "its certificate is from an authority that is not trusted; add that authority to the bridge (--authority)"
	case errors.As(err, &name):
		return side + "its certificate is for another name"
	case errors.As(err, &invalid):
		return side + "its certificate is not valid now"
	case errors.As(err, &alert):
		return side + "TLS: " + alert.Error()
	case errors.As(err, &dns):
		return side + "its host name does not resolve"
	case errs.CodeOf(err) != errs.Internal && errs.Message(err) != "":
		return side + safetext.Printable(errs.Message(err), maxQuoted)
	case errors.Is(err, syscall.ECONNREFUSED):
		return side + "nothing listens there"
	case errors.Is(err, context.DeadlineExceeded), errors.As(err, &timeout) && timeout.Timeout():
		return side + "there is no answer"
	case errors.As(err, new(*linkError)):
		return side + "it accepted the connection, which then ended"
	}
	return side + "the connection ended, or does not speak MQTT over TLS"
}

// maxQuoted limits how much untrusted text a message repeats.
const maxQuoted = 300
