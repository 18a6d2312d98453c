package httpsend

import (
	"encoding/json"
	"fmt"
	"slices"

	"github.com/keepmq/keepmq/internal/base/errs"
)

// A result is the answer of _bulk_docs about one document.
type result struct {
	ID, Error string
	Reason    any // a validation function may throw any value
}

// readResults reads an answer of _bulk_docs. A document without a clear result is sent
// again, which is safe because it keeps its id.
func (r Request) readResults(body []byte) (o outcome) {
	var results []result
	if json.Unmarshal(body, &results) != nil {
		results = nil
	}
	r.tries++
	o.refused = map[string]string{}
	var again []Part
	for _, p := range r.Parts {
		x := result{Error: "no result", Reason: "the answer does not list it"}
		if i := slices.IndexFunc(results, func(x result) bool { return x.ID == p.ID }); i >= 0 {
			x = results[i]
		}
		switch {
		case x.Error == "", x.Error == "conflict": // a conflict means that an earlier attempt stored it
			o.taken = true
		case x.final(r.tries):
			o.refused[p.ID] = errs.Message(x.failure(p.ID))
		default:
			again, o.err = append(again, p), x.failure(p.ID)
		}
	}
	if len(again) > 0 {
		o.next = []Request{r.With(again...)}
	}
	return o
}

// maxUnknown is how often a document is sent if it fails with an unknown error.
// A validation function may throw anything, and must not block the queue for ever.
const maxUnknown = 8

// final reports whether to give a document up after so many tries.
func (x result) final(tries int) bool {
	switch x.Error {
	case "forbidden", "unauthorized", "bad_request", "doc_validation", "illegal_docid", "document_too_large", "too_large", "TypeError", "ReferenceError":
		return true
	case "no result", "too_many_requests", "error", "internal_server_error", "service_unavailable", "timeout":
		return false
	}
	return tries >= maxUnknown
}

func (x result) failure(id string) error {
	return errs.E(errs.Unavailable, "the database did not store message %s: %.200q", id, fmt.Sprintf("%s: %v", x.Error, x.Reason))
}
