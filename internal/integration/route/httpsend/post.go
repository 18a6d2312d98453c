package httpsend

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/safehttp"
	"github.com/keepmq/keepmq/internal/integration/route/destination"
)

const (
	// attemptsBeforeBlame is how many attempts a receiver gets before its error 500 is blamed on a message.
	attemptsBeforeBlame = 2
	// maxMisses bounds how many messages in a row are tried alone on a receiver that answers 500.
	maxMisses = 64
	// steadyRequests is how many full requests must pass before a size that was too large is tried again.
	steadyRequests = 20
)

// A Poster is the destination of a route that posts all messages to one address. It finds the messages that the
// receiver refuses by bisection. Reuse the same Poster after an error: it remembers the receiver's answers,
// so a receiver that limits its rate does not get the same messages again and again.
type Poster struct {
	Web       *safehttp.Client
	Config    destination.Config
	Post      Request // without parts
	Encode    func(*destination.Message) ([]byte, error)
	BatchSize int // the most messages in a request

	shrunk         int  // in place of BatchSize, since a request was too large or too slow
	steady         int  // full requests that have passed since
	rejectsWith500 bool // the receiver has answered 500 to a message, and taken the next

	// Of the batch that is being written.
	answered map[string]*destination.Rejection // by ID; nil if the receiver has taken it
	progress bool                              // it has answered for a message in this call of Write
	misses   int                               // messages in a row to which it has answered 500
	budget   int                               // how many of those end the search
	failure  *destination.Rejection            // its last such answer
}

// Open implements destination.Destination. A receiver keeps no position.
func (p *Poster) Open(context.Context) (destination.Position, error) {
	return destination.Position{}, nil
}

// Close implements destination.Destination.
func (p *Poster) Close() error { return nil }

// Write implements destination.Destination.
func (p *Poster) Write(ctx context.Context, b destination.Batch) error {
	if p.answered == nil {
		p.answered = map[string]*destination.Rejection{}
	}
	p.progress, p.misses, p.budget = false, 0, 0
	if b.Refusals >= attemptsBeforeBlame || p.rejectsWith500 {
		p.budget = min(2*max(b.Refusals, attemptsBeforeBlame), maxMisses)
	}
	for parts := p.unanswered(b.Messages); len(parts) > 0; {
		n := min(len(parts), cmp.Or(p.shrunk, p.BatchSize))
		if err := p.send(ctx, parts[:n]); err != nil {
			if delay, ok := errors.AsType[*destination.Delay](err); ok {
				delay.At = slices.IndexFunc(b.Messages, p.lacksAnswer)
				delay.Answered = true
			}
			return err
		}
		parts = parts[n:]
	}
	var rejections []destination.Rejection
	for i := range b.Messages {
		if r := p.answered[b.Messages[i].ID]; r != nil {
			rejections = append(rejections, destination.Rejection{Index: i, Reason: r.Reason, Blame: r.Blame})
		}
	}
	if err := b.Report(ctx, rejections); err != nil {
		return err
	}
	p.answered = nil
	return nil
}

func (p *Poster) lacksAnswer(m destination.Message) bool {
	_, answered := p.answered[m.ID]
	return !answered
}

func (p *Poster) unanswered(messages []destination.Message) (parts []Part) {
	for i := range messages {
		m := &messages[i]
		if !p.lacksAnswer(*m) {
			continue
		}
		text, err := p.Encode(m)
		if err != nil {
			p.answered[m.ID] = &destination.Rejection{Reason: err.Error()}
			continue
		}
		parts = append(parts, Part{ID: m.ID, JSON: text})
	}
	return parts
}

// send returns nil once each part is taken or refused.
func (p *Poster) send(ctx context.Context, parts []Part) error {
	if p.misses > p.budget { // the receiver seems to be broken
		p.rejectsWith500 = false
		p.note(parts, p.failure)
		return nil
	}
	answer, err := p.Web.Send(ctx, p.Post.With(parts...).Request)
	if err != nil {
		if cause, ok := errors.AsType[net.Error](err); ok && cause.Timeout() && ctx.Err() == nil {
			p.shrink(len(parts))
		}
		return &destination.Delay{Err: explain(err), Progress: p.progress}
	}
	if answer.Status/100 == 2 {
		p.taken(parts)
		return nil
	}
	if slices.Contains([]int{http.StatusRequestEntityTooLarge, http.StatusRequestTimeout, http.StatusGatewayTimeout}, answer.Status) {
		p.shrink(len(parts))
	}
	status, text := fmt.Sprintf("the receiver answered with status %d", answer.Status), p.textOf(answer)
	after := safehttp.RetryAfter(answer.Header, time.Now())
	blame, refused := blameOf(answer.Status)
	if !refused || after > 0 {
		return &destination.Delay{Err: errs.E(errs.Unavailable, "%s", status), Detail: text, After: after, Progress: p.progress}
	}
	searches := answer.Status != http.StatusGone && (blame == destination.Claimed || p.budget > 0)
	if len(parts) > 1 && searches {
		if err := p.send(ctx, parts[:len(parts)/2]); err != nil {
			return err
		}
		return p.send(ctx, parts[len(parts)/2:])
	}
	rejection := &destination.Rejection{Reason: strings.TrimSuffix(status+": "+text, ": "), Blame: blame}
	if blame == destination.Unknown {
		p.misses++
		p.failure = rejection
	}
	p.note(parts, rejection)
	return nil
}

// blameOf reports whether other messages might pass after an answer.
func blameOf(status int) (blame destination.Blame, refused bool) {
	switch status {
	case http.StatusBadRequest, http.StatusConflict, http.StatusGone, http.StatusRequestEntityTooLarge,
		http.StatusUnsupportedMediaType, http.StatusUnprocessableEntity:
		return destination.Claimed, true
	case http.StatusInternalServerError, http.StatusBadGateway, http.StatusForbidden: // a firewall answers 403 to a payload that it dislikes
		return destination.Unknown, true
	}
	return destination.Unknown, false
}

func (p *Poster) note(parts []Part, r *destination.Rejection) {
	p.progress = true
	for _, part := range parts {
		p.answered[part.ID] = r
	}
}

func (p *Poster) taken(parts []Part) {
	p.note(parts, nil)
	p.rejectsWith500 = p.rejectsWith500 || p.misses > 0
	p.misses = 0
	if p.shrunk == 0 || len(parts) < p.shrunk {
		return
	}
	p.steady++
	if p.steady >= steadyRequests {
		p.shrunk = min(2*p.shrunk, p.BatchSize)
		p.steady = 0
	}
}

// shrink halves the requests. One message that is too large or too slow by itself says nothing of their size.
func (p *Poster) shrink(messages int) {
	p.shrunk = messages / 2
	p.steady = 0
}

// textOf returns the text of the receiver's answer, without the secret parts of its address.
func (p *Poster) textOf(answer safehttp.Answer) string {
	text := strings.TrimSpace(string(answer.Body))
	if location := answer.Header.Get("Location"); location != "" && answer.Status/100 == 3 {
		text = "it has moved to " + location + "; change the route's address, since redirects are not followed"
	}
	const shortest = 8 // of what could be a key
	u := p.Config.URL
	hidden := strings.FieldsFunc(u.EscapedPath()+"/"+u.Path+"/"+u.RawQuery, func(r rune) bool { return strings.ContainsRune("/&=", r) })
	for _, values := range u.Query() {
		hidden = append(hidden, values...)
	}
	hidden = append(hidden, strings.Fields(p.Post.Header.Get("Authorization"))...)
	for _, secret := range hidden {
		if len(secret) >= shortest {
			text = strings.ReplaceAll(text, secret, "…")
		}
	}
	return p.Config.Quote(text)
}
