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

	"github.com/keepmq/keepmq/internal/base/safehttp"
	"github.com/keepmq/keepmq/internal/base/zones"
	"github.com/keepmq/keepmq/internal/integration/route/httpsend"
)

// A kept document is one with the name under which CouchDB has it: what comes twice is
// there once.
type kept struct {
	ID string `json:"_id"`
	document
}

// keep returns the requests that bring documents into the databases of a destination,
// which are made first.
func (c *Connector) keep(to Destination, all []document) (requests []httpsend.Request, err error) {
	in := map[string][]httpsend.Part{}
	for _, d := range all {
		db := c.database(to, d.Time)
		body, err := json.Marshal(kept{d.ID, d})
		if err != nil {
			return nil, fmt.Errorf("encode document: %w", err)
		}
		in[db] = append(in[db], httpsend.Part{ID: d.ID, JSON: body})
	}
	x := c.remote.Credentials
	header := http.Header{"Content-Type": {"application/json"}, "Authorization": {httpsend.Basic(x.Username, x.Password)}}
	for _, db := range slices.Sorted(maps.Keys(in)) {
		at := strings.TrimSuffix(x.URL, "/") + "/" + url.PathEscape(db)
		requests = append(requests,
			httpsend.Request{Request: safehttp.Request{Method: http.MethodPut, URL: at, Header: header}, Done: http.StatusPreconditionFailed},
			httpsend.Request{Request: safehttp.Request{Method: http.MethodPost, URL: at + "/_bulk_docs", Header: header}, Head: `{"docs":`, Bulk: true}.With(in[db]...))
	}
	return requests, nil
}

// database returns the name of the database for a time, as the platform names them.
func (c *Connector) database(to Destination, at time.Time) string {
	if zone, err := zones.Load(c.Timezone); err == nil { // it was checked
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
