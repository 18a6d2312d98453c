// Package httpsend delivers batches of messages in HTTPS requests, for routes, actions and connectors.
// It decides which answers refuse a message for good, and which ask for another attempt.
package httpsend

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/base64"
	"errors"
	"fmt"
	"iter"
	"maps"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/safehttp"
	"github.com/keepmq/keepmq/internal/integration/route/destination"
)

// A Request is an HTTP request, with the data that is needed to interpret its answer.
type Request struct {
	safehttp.Request
	Done int // a status that means it was done before; 0: none

	// Parts are the messages that it carries. Set them with With if the body has an array of them.
	Parts []Part
	// Head is the body up to that array, which ends a JSON object.
	Head string
	// Bulk says that the answer has a result for each part, as CouchDB's has.
	Bulk  bool
	tries int // how many such answers came
}

// A Part is one message in a request.
type Part struct {
	ID   string
	JSON []byte
}

// With returns the same request for other parts.
func (r Request) With(parts ...Part) Request {
	body := bytes.NewBufferString(r.Head + "[")
	for i, p := range parts {
		if i > 0 {
			body.WriteByte(',')
		}
		body.Write(p.JSON)
	}
	body.WriteString("]}")
	r.Parts, r.Body = parts, body.Bytes()
	return r
}

// Basic returns the value of an Authorization header for a user name and a password.
func Basic(user, password string) string {
	return "Basic " + base64.StdEncoding.EncodeToString([]byte(user+":"+password))
}

// A Plan yields the requests for some messages, the same ones each time. With an error, the Parts of its
// request are rejected. It should build one request at a time: together they can be far larger than the messages.
type Plan func([]destination.Message) iter.Seq2[Request, error]

// A Sender is a destination for actions and connectors, whose Plan may send a message to several addresses.
// Reuse the same Sender after an error: it remembers its progress within the batch,
// so a receiver that limits its rate does not get the same messages again and again.
type Sender struct {
	Web  *safehttp.Client
	Plan Plan

	// Of the batch that is being written.
	ids      []string
	planned  int               // requests that were taken from the plan
	pending  []Request         // what is left of the last of them
	refused  map[string]string // reasons by message ID
	progress bool              // the receiver has taken a request in this call of Write

	mu    sync.Mutex // guards tally
	tally Tally
}

// A Tally counts what a Sender has done.
type Tally struct {
	Taken   uint64 // requests that the receiver has accepted
	Refused uint64 // messages that it will never accept, and requests that could not be built
	Refusal string // the reason for the last of them
}

// Tally may be called from any goroutine.
func (s *Sender) Tally() Tally {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.tally
}

// Open implements destination.Destination. A receiver keeps no position.
func (s *Sender) Open(context.Context) (destination.Position, error) {
	return destination.Position{}, nil
}

// Close implements destination.Destination.
func (s *Sender) Close() error { return nil }

// Write implements destination.Destination.
func (s *Sender) Write(ctx context.Context, b destination.Batch) error {
	ids := make([]string, len(b.Messages))
	for i := range b.Messages {
		ids[i] = b.Messages[i].ID
	}
	if !slices.Equal(ids, s.ids) {
		s.ids, s.planned, s.pending, s.refused = ids, 0, nil, map[string]string{}
	}
	s.progress = false
	if err := s.sendPending(ctx); err != nil {
		return err
	}
	n := 0
	for r, err := range s.Plan(b.Messages) {
		n++
		if n <= s.planned {
			continue
		}
		s.planned = n
		if err != nil {
			s.refuse(r.refusals(err.Error()))
			continue
		}
		s.pending = []Request{r}
		if err := s.sendPending(ctx); err != nil {
			return err
		}
	}
	if err := s.reject(ctx, b); err != nil {
		return err
	}
	s.ids, s.refused = nil, nil
	return nil
}

func (s *Sender) reject(ctx context.Context, b destination.Batch) error {
	var all []destination.Rejection
	for i, id := range s.ids {
		if reason, ok := s.refused[id]; ok {
			all = append(all, destination.Rejection{Index: i, Reason: reason})
		}
	}
	if len(all) == 0 {
		return nil
	}
	return b.Reject(ctx, all)
}

// sendPending makes requests until all are taken or refused for good, or one has to wait.
func (s *Sender) sendPending(ctx context.Context) error {
	for len(s.pending) > 0 {
		o := s.send(ctx, s.pending[0])
		s.pending = slices.Concat(o.next, s.pending[1:])
		s.refuse(o.refused)
		if o.taken {
			s.progress = true
			s.mu.Lock()
			s.tally.Taken++
			s.mu.Unlock()
		}
		if o.err != nil {
			return &destination.Delay{Err: o.err, After: o.pause, Progress: s.progress, At: s.stoppedAt()}
		}
	}
	return nil
}

// stoppedAt returns the index in the batch of the first message that the next request has.
func (s *Sender) stoppedAt() int {
	if len(s.pending) == 0 || len(s.pending[0].Parts) == 0 {
		return 0
	}
	return max(slices.Index(s.ids, s.pending[0].Parts[0].ID), 0)
}

func (s *Sender) refuse(reasons map[string]string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, id := range slices.Sorted(maps.Keys(reasons)) {
		s.refused[id] = reasons[id]
		s.tally.Refused++
		s.tally.Refusal = reasons[id]
	}
}

// An outcome is the result of one request.
type outcome struct {
	taken   bool              // the receiver has all or some of it
	refused map[string]string // the reason for each message that it will never take
	next    []Request         // what remains to be sent
	err     error             // why next must wait; nil: it need not
	pause   time.Duration     // what the receiver asked for
}

// refusals gives every part the same reason.
func (r Request) refusals(reason string) map[string]string {
	all := map[string]string{}
	for _, p := range r.Parts {
		all[p.ID] = reason
	}
	return all
}

func (s *Sender) send(ctx context.Context, r Request) outcome {
	answer, err := s.Web.Send(ctx, r.Request)
	switch {
	case errs.CodeOf(err) == errs.Invalid:
		return outcome{refused: r.refusals(errs.Message(err))}
	case err != nil:
		return outcome{next: []Request{r}, err: explain(err)}
	}
	o := r.judge(answer)
	o.pause = safehttp.RetryAfter(answer.Header, time.Now())
	return o
}

// judge decides what an answer means for r.
func (r Request) judge(answer safehttp.Answer) (o outcome) {
	switch ok := answer.Status/100 == 2; {
	case ok && r.Bulk:
		return r.readResults(answer.Body)
	case ok, answer.Status == r.Done:
		return outcome{taken: true}
	}
	reason := fmt.Sprintf("the receiver answered with status %d", answer.Status)
	switch answer.Status {
	case http.StatusGone:
		return outcome{refused: r.refusals(reason)}
	case http.StatusBadRequest, http.StatusConflict, http.StatusRequestEntityTooLarge, http.StatusUnsupportedMediaType, http.StatusUnprocessableEntity:
		if len(r.Parts) == 1 {
			return outcome{refused: r.refusals(reason + " to message " + r.Parts[0].ID)}
		}
		for _, p := range r.Parts { // one bad message must not make the others fail
			o.next = append(o.next, r.With(p))
		}
		return o
	}
	return outcome{next: []Request{r}, err: errs.E(errs.Unavailable, "%s", reason)}
}

// explain adds the remedy to an error of TLS.
func explain(err error) error {
	if errors.As(err, new(*tls.CertificateVerificationError)) {
		return errs.Wrap(errs.Unavailable, err, "the receiver's certificate cannot be verified; check its name, its dates and its CA")
	}
	if errors.As(err, new(tls.RecordHeaderError)) || errors.Is(err, http.ErrSchemeMismatch) {
		return errs.Wrap(errs.Unavailable, err, "the receiver does not use TLS at this port; it needs TLS 1.2 or later")
	}
	return err
}
