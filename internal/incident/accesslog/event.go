package accesslog

import (
	"encoding/binary"
	"errors"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// A Kind says what happened. The values are stored.
type Kind byte

// The kinds of events.
const (
	Connect    Kind = iota + 1 // also repeated for connections that stay; see Repeat
	Disconnect                 // with Sent and Received
	Publish                    // What is the topic, or "" if the connection used too many to list
	Subscribe                  // What is the filter, or "" likewise
	Request                    // to the API or the console; What is the permission it needed
	Lost                       // Sent events could not be recorded
	Restart                    // the server was started again, so all connections had ended; not stored
)

// An Event is one thing that a client did.
type Event struct {
	Kind Kind
	Who  auth.Principal
	// At and Since are Unix microseconds. Since is when the connection began, and with
	// Client tells connections apart. It is 0 for an HTTP request or a will.
	At, Since      int64
	Client         string
	Address        string
	Proof          string // which token, certificate or session; never a secret
	What           string
	Sent, Received uint64 // messages
}

// maxText bounds each text of an event.
const maxText = 512

// append encodes e without its organisation.
func (e *Event) append(b []byte) []byte {
	b = append(b, byte(e.Kind), byte(e.Who.Kind))
	for _, n := range [...]uint64{uint64(e.At), uint64(e.Since), e.Sent, e.Received} {
		b = binary.AppendUvarint(b, n)
	}
	for _, s := range [...]string{e.Who.ID, e.Client, e.Address, e.Proof, e.What} {
		s = s[:min(len(s), maxText)]
		b = append(binary.AppendUvarint(b, uint64(len(s))), s...)
	}
	return b
}

var errDamaged = errors.New("a segment of the activity log is damaged")

// decode calls visit with each event in b. The strings share one allocation, so a caller
// that keeps one should clone it.
func decode(org auth.OrgID, b []byte, visit func(*Event)) error {
	all, at, ok := string(b), 0, true
	number := func() uint64 {
		v, n := binary.Uvarint(b[at:])
		at, ok = at+max(n, 0), ok && n > 0
		return v
	}
	text := func() string {
		n := number()
		if ok = ok && n <= uint64(len(b)-at); !ok {
			return ""
		}
		at += int(n)
		return all[at-int(n) : at]
	}
	e := Event{Who: auth.Principal{Org: org}}
	for at < len(b) {
		e.Kind, e.Who.Kind = Kind(number()), auth.Kind(number())
		e.At, e.Since, e.Sent, e.Received = int64(number()), int64(number()), number(), number()
		e.Who.ID, e.Client, e.Address, e.Proof, e.What = text(), text(), text(), text(), text()
		if !ok {
			return errDamaged
		}
		visit(&e)
	}
	return nil
}
