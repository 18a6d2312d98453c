package influx

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"strings"
	"sync"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/integration/route/destination"
)

// probes is how many messages are tried alone before an error of the server counts for all.
const probes = 8

// send writes parts. InfluxDB does not say which lines it has refused, so after a refusal both halves are sent again.
// Lines that it accepted the first time are overwritten with the same data. works says that it has just accepted a line.
func (w *writer) send(ctx context.Context, parts []part, works bool) ([]destination.Rejection, error) {
	var body []byte
	for _, p := range parts {
		body = append(body, p.lines...)
	}
	a, err := w.post(ctx, body)
	if err != nil || a.status == http.StatusNoContent {
		return nil, err
	}
	blame, refused := a.blame()
	switch {
	case !refused:
		return nil, w.delay(a)
	case strings.HasSuffix(a.text, fmt.Sprint("beyond retention policy dropped=", bytes.Count(body, []byte("\n")))):
		return w.reject(parts, a, destination.Certain), nil // after a long outage whole batches are too old, and waiting does not help
	case len(parts) == 1:
		return w.reject(parts, a, blame), nil
	case blame == destination.Unknown && !works:
		works, err = w.takesAny(ctx, parts)
		if !works {
			return w.reject(parts, a, blame), err
		}
	}
	// Sequential requests would not get through a batch of bad messages within a route's time limit.
	var halves sync.WaitGroup
	var first []destination.Rejection
	var firstErr error
	halves.Go(func() { first, firstErr = w.send(ctx, parts[:len(parts)/2], works) })
	second, err := w.send(ctx, parts[len(parts)/2:], works)
	halves.Wait()
	if firstErr != nil {
		return nil, firstErr
	}
	return append(first, second...), err
}

// takesAny tries a random few of the parts, which spares a broken server a request for each.
func (w *writer) takesAny(ctx context.Context, parts []part) (bool, error) {
	for _, i := range rand.Perm(len(parts))[:min(probes, len(parts))] {
		a, err := w.post(ctx, parts[i].lines)
		if err != nil {
			return false, err
		}
		if a.status == http.StatusNoContent {
			return true, nil
		}
	}
	return false, nil
}

func (w *writer) reject(parts []part, a answer, blame destination.Blame) (all []destination.Rejection) {
	reason := w.describe(a)
	for _, p := range parts {
		all = append(all, destination.Rejection{Index: p.index, Reason: reason, Blame: blame})
	}
	return all
}

// blame reports whether other lines might pass. A wrong parameter gets 400 too, and some versions answer a bad line with 500.
func (a answer) blame() (blame destination.Blame, refused bool) {
	switch a.status {
	case http.StatusBadRequest, http.StatusRequestEntityTooLarge, http.StatusUnprocessableEntity:
		return destination.Claimed, a.after == 0
	case http.StatusInternalServerError:
		return destination.Unknown, a.after == 0
	}
	return destination.Unknown, false
}

// delay returns the error for an answer that says nothing about the lines.
func (w *writer) delay(a answer) error {
	timedOut := a.status == http.StatusRequestTimeout || a.status == http.StatusGatewayTimeout
	delay := &destination.Delay{After: a.after, Smaller: timedOut}
	if a.unparsed {
		delay.Detail = w.config.Quote(a.text)
		a.text = ""
	}
	delay.Err = errs.E(errs.Unavailable, "%s", w.describe(a))
	return delay
}
