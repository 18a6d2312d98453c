package forwarding

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/safehttp"
)

// A kept document is one with the name under which CouchDB has it: what comes twice is
// there once.
type kept struct {
	ID string `json:"_id"`
	document
}

// keep returns the requests that bring documents into the databases of a destination,
// which are made first.
func (c *Connector) keep(to Destination, all []document) (requests []request, err error) {
	in := map[string][]part{}
	for _, d := range all {
		db := c.database(to, d.Time)
		body, err := json.Marshal(kept{d.ID, d})
		if err != nil {
			return nil, fmt.Errorf("encode document: %w", err)
		}
		in[db] = append(in[db], part{d.ID, body})
	}
	x := c.remote.Credentials
	header := http.Header{"Content-Type": {"application/json"}, "Authorization": {basic(x.Username, x.Password)}}
	for _, db := range slices.Sorted(maps.Keys(in)) {
		at := strings.TrimSuffix(x.URL, "/") + "/" + url.PathEscape(db)
		requests = append(requests,
			request{Request: safehttp.Request{Method: http.MethodPut, URL: at, Header: header}, done: http.StatusPreconditionFailed},
			request{Request: safehttp.Request{Method: http.MethodPost, URL: at + "/_bulk_docs", Header: header}, head: `{"docs":`, bulk: true}.with(in[db]...))
	}
	return requests, nil
}

// A result is what _bulk_docs says about one document.
type result struct {
	ID, Error string
	Reason    any // a validation function may throw any value
}

// readResults reads an answer of _bulk_docs. A document without a clear result is sent
// again, which is safe because it keeps its id.
func (r request) readResults(body []byte) (o outcome) {
	var results []result
	if json.Unmarshal(body, &results) != nil {
		results = nil
	}
	r.tries++
	var again []part
	for _, p := range r.parts {
		x := result{Error: "no result", Reason: "the answer does not list it"}
		if i := slices.IndexFunc(results, func(x result) bool { return x.ID == p.id }); i >= 0 {
			x = results[i]
		}
		switch {
		case x.Error == "", x.Error == "conflict": // a conflict means that an earlier attempt stored it
			o.taken = true
		case x.final(r.tries):
			o.refused = append(o.refused, x.failure(p.id))
		default:
			again, o.err = append(again, p), x.failure(p.id)
		}
	}
	if len(again) > 0 {
		o.next = []request{r.with(again...)}
	}
	return o
}

// maxUnknown is how often a document is sent that fails with an error we do not know.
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

// database returns the name of the database for a time, as the platform names them.
func (c *Connector) database(to Destination, at time.Time) string {
	if zone, err := time.LoadLocation(c.Timezone); err == nil { // it was checked
		at = at.In(zone)
	}
	bucket := at.Format(time.DateOnly)
	switch to.Bucket {
	case "WEEK":
		year, week := at.ISOWeek()
		bucket = fmt.Sprintf("%d-w%02d", year, week)
	case "MONTH":
		bucket = at.Format("2006-01")
	}
	return strings.ToLower("iotp_" + c.org + "_" + strings.ReplaceAll(to.Name, ".", "-") + "_" + bucket)
}
