// Package influx delivers a route's readings in InfluxDB's line protocol, at least once.
// A point's series and time follow from its message, so a repeat overwrites it.
package influx

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/safehttp"
	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/integration/route/destination"
)

// Kind describes this destination.
var Kind = destination.Kind{
	Name:          "InfluxDB",
	Schemes:       []string{schemeV1, schemeV2},
	BatchMessages: 1000,
	BatchBytes:    1 << 20,
	BatchWait:     200 * time.Millisecond,
	Shrinks:       true,
	Check:         check,
	NeedsReadings: func(destination.Options) bool { return true },
	New: func(c destination.Config) destination.Destination {
		return &writer{config: c, dialer: destination.NewDialer(c), conflicts: map[channelType]bool{}}
	},
}

const (
	schemeV1 = "influxdb"
	schemeV2 = "influxdb2"

	maxBody   = 4 << 20  // bytes of a request with more than one message
	maxAnswer = 64 << 10 // bytes that are read of an answer

	maxRequests = 16 // at a time, while refused lines are looked for
)

var syntaxes = map[string]destination.Syntax{
	schemeV1: {Example: "influxdb://influx.example.com:8086/plant?rp=autogen", Parameters: []string{"rp"}, Options: []string{"table", "layout", "fields"}},
	schemeV2: {Example: "influxdb2://influx.example.com:8086/plant?org=acme", Parameters: []string{"org"}, Options: []string{"table", "layout", "fields"}},
}

func check(c destination.Config) error {
	syntax := syntaxes[schemeV1]
	isV2 := c.URL != nil && c.URL.Scheme == schemeV2
	if isV2 {
		syntax = syntaxes[schemeV2]
	}
	if err := syntax.Check(c); err != nil {
		return err
	}
	if name := database(c); name == "" || !safetext.IsLine(name, 255) {
		return errs.E(errs.Invalid, "the URL must name a database or a bucket, as in %s", syntax.Example)
	}
	if c.Options.Layout == destination.Raw {
		return errs.E(errs.Invalid, "InfluxDB takes only the layout readings")
	}
	if !slices.Contains([]string{"", destination.TypedFields, destination.SharedFields}, c.Options.Fields) {
		return errs.E(errs.Invalid, "fields must be %s or %s", destination.TypedFields, destination.SharedFields)
	}
	name := measurement(c)
	if checkName(name) != nil || strings.ContainsAny(name[:1], "#_") || strings.ContainsAny(name, `\="`) || len(name) > 255 {
		return errs.E(errs.Invalid, `table names the measurement: one line of at most 255 bytes, without \, = and ", and with no # or _ first`)
	}
	if isV2 && c.Options.Username != "" {
		return errs.E(errs.Invalid, "influxdb2:// takes a token as the secret, and no username")
	}
	if !isV2 && c.Options.Username == "" && c.Secret.Reveal() != "" {
		return errs.E(errs.Invalid, "influxdb:// needs a username with the secret; for a token, use influxdb2://")
	}
	return nil
}

func database(c destination.Config) string {
	return strings.TrimPrefix(c.URL.Path, "/")
}

func measurement(c destination.Config) string {
	if c.Options.Table == "" {
		return "readings"
	}
	return c.Options.Table
}

// A writer is a destination.Destination.
type writer struct {
	config destination.Config
	dialer *destination.Dialer

	conflicts map[channelType]bool // the fields that InfluxDB accepts only under their fallbackName

	// Open sets the rest.
	transport *http.Transport // unlike a client, it follows no redirect
	endpoint  string
}

// Open is part of destination.Destination. It writes nothing, which checks the credentials and the database.
func (w *writer) Open(ctx context.Context) (destination.Position, error) {
	if err := check(w.config); err != nil {
		return destination.Position{}, err
	}
	config, err := w.config.TLS()
	if err != nil {
		return destination.Position{}, err
	}
	w.transport = w.dialer.Transport(config)
	w.transport.MaxConnsPerHost, w.transport.MaxIdleConnsPerHost = maxRequests, maxRequests

	endpoint := url.URL{Scheme: "https", Host: destination.Address(w.config.URL, "8086")}
	query := w.config.URL.Query()
	if w.config.URL.Scheme == schemeV2 {
		endpoint.Path = "/api/v2/write"
		query.Set("bucket", database(w.config))
	} else {
		endpoint.Path = "/write"
		query.Set("db", database(w.config))
	}
	endpoint.RawQuery = query.Encode() // both count in nanoseconds unless told otherwise
	w.endpoint = endpoint.String()

	a, err := w.post(ctx, nil)
	if err != nil {
		return destination.Position{}, err
	}
	if a.status != http.StatusNoContent && a.status != http.StatusBadRequest { // some versions refuse an empty body
		return destination.Position{}, w.delay(a)
	}
	return destination.Position{}, nil
}

// A part is the lines of one message.
type part struct {
	index int
	lines []byte
}

// Write is part of destination.Destination.
func (w *writer) Write(ctx context.Context, b destination.Batch) error {
	if len(w.conflicts) > maxConflicts {
		clear(w.conflicts)
	}
	all := make([]int, len(b.Messages))
	for i := range all {
		all[i] = i
	}
	rejections, err := w.sendMessages(ctx, b.Messages, all)
	if err != nil {
		return err
	}
	if w.config.Options.Fields == destination.SharedFields {
		rejections, err = w.resolveConflicts(ctx, b.Messages, rejections)
		if err != nil {
			return err
		}
	}
	return b.Report(ctx, rejections)
}

// sendMessages writes the messages with these indexes.
func (w *writer) sendMessages(ctx context.Context, messages []destination.Message, indexes []int) ([]destination.Rejection, error) {
	var rejections []destination.Rejection
	var parts []part
	size := 0
	for n, i := range indexes {
		lines, err := appendMessage(nil, measurement(w.config), &messages[i], w.fieldName)
		if err != nil {
			rejections = append(rejections, destination.Rejection{Index: i, Reason: err.Error()})
		} else {
			parts = append(parts, part{i, lines})
			size += len(lines)
		}
		if size >= maxBody || len(parts) > 0 && n == len(indexes)-1 {
			refused, err := w.send(ctx, parts, false)
			if err != nil {
				return nil, err
			}
			rejections = append(rejections, refused...)
			parts, size = nil, 0
		}
	}
	return rejections, nil
}

type answer struct {
	status   int
	text     string        // InfluxDB's words, if it has any
	after    time.Duration // from Retry-After
	unparsed bool          // text is the whole body, which may repeat the request
}

func (w *writer) describe(a answer) string {
	text := fmt.Sprintf("InfluxDB answered with status %d", a.status)
	if a.text != "" {
		text += ": " + w.config.Quote(a.text)
	}
	return text
}

func (w *writer) post(ctx context.Context, body []byte) (answer, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, w.endpoint, bytes.NewReader(body))
	if err != nil {
		return answer{}, w.config.Explain("InfluxDB", err)
	}
	request.Header.Set("Content-Type", "text/plain; charset=utf-8")
	request.Header.Set("User-Agent", "KeepMQ/1")
	if w.config.Options.Username != "" {
		request.SetBasicAuth(w.config.Options.Username, w.config.Secret.Reveal())
	} else if token := w.config.Secret.Reveal(); token != "" {
		request.Header.Set("Authorization", "Token "+token)
	}
	response, err := w.transport.RoundTrip(request)
	if err != nil {
		return answer{}, w.config.Explain("InfluxDB", err)
	}
	defer response.Body.Close() //nolint:errcheck // read only
	text, err := io.ReadAll(io.LimitReader(response.Body, maxAnswer))
	if err != nil {
		return answer{}, w.config.Explain("InfluxDB", err)
	}
	a := answer{status: response.StatusCode, after: safehttp.RetryAfter(response.Header, time.Now())}
	var words struct{ Error, Message string } // of versions 1 and 2
	if json.Unmarshal(text, &words) == nil {
		a.text = words.Error + words.Message
	} else {
		a.text = strings.TrimSpace(string(text)) // of version 3 or a proxy, or cut short
		a.unparsed = true
	}
	return a, nil
}

// Close is part of destination.Destination.
func (w *writer) Close() error {
	w.dialer.Close()
	return nil
}
