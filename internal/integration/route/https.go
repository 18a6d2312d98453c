package route

import (
	"cmp"
	"encoding/json"
	"net/http"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/safehttp"
	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/integration/route/destination"
	"github.com/keepmq/keepmq/internal/integration/route/httpsend"
)

// maxHTTPSBatch is how many messages a request has at most.
const maxHTTPSBatch = 500

// httpsKind posts batches of messages as JSON. Its destinations may be opened again after Close.
var httpsKind = destination.Kind{
	Name: "HTTPS", Schemes: []string{"https"}, BatchMessages: maxHTTPSBatch, BatchBytes: 512 << 10,
	Check:         checkHTTPS,
	NeedsReadings: func(destination.Options) bool { return false },
	Probe:         probeHTTPS,
	New:           newHTTPS,
}

func checkHTTPS(c destination.Config) error {
	if (c.Options != destination.Options{Username: c.Options.Username, CA: c.Options.CA, BatchSize: c.Options.BatchSize}) {
		return errs.E(errs.Invalid, "an HTTPS destination takes only the options username, ca and batch_size")
	}
	if c.Options.BatchSize < 0 || c.Options.BatchSize > maxHTTPSBatch {
		return errs.E(errs.Invalid, "batch_size must be from 1 to %d, or 0 for the default", maxHTTPSBatch)
	}
	if c.URL.Fragment != "" || strings.Contains(c.URL.RawQuery, " ") {
		return errs.E(errs.Invalid, "to must not have a fragment (#) or spaces; write them as %%23 and %%20")
	}
	if !safetext.IsLine(c.Secret.Reveal(), maxPassword) {
		return errs.E(errs.Invalid, "password must be one line without control characters")
	}
	_, err := c.TLS()
	return err
}

func newHTTPS(c destination.Config) destination.Destination {
	tlsConfig, _ := c.TLS() // checkHTTPS has seen it succeed
	web := &http.Client{
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		Transport: &http.Transport{ // without a proxy, which would connect to addresses that Dial has not seen
			DialContext: c.Dial, TLSClientConfig: tlsConfig, TLSHandshakeTimeout: safehttp.Timeout,
			MaxResponseHeaderBytes: 64 << 10, MaxIdleConns: 1, IdleConnTimeout: 5 * time.Second,
		},
	}
	header := http.Header{"Content-Type": {"application/json"}}
	if c.Options.Username != "" {
		header.Set("Authorization", httpsend.Basic(c.Options.Username, c.Secret.Reveal()))
	} else if c.Secret.Reveal() != "" {
		header.Set("Authorization", "Bearer "+c.Secret.Reveal())
	}
	post := httpsend.Request{Request: safehttp.Request{Method: http.MethodPost, URL: c.URL.String(), Header: header}, Head: `{"messages":`}
	encode := func(m *destination.Message) ([]byte, error) { return json.Marshal(documentOf(m)) }
	return &httpsend.Poster{Web: safehttp.New(web), Config: c, Post: post, Encode: encode, BatchSize: cmp.Or(c.Options.BatchSize, maxHTTPSBatch)}
}

// A document is a message as an HTTPS receiver gets it. It has one of Payload, Text and Base64.
type document struct {
	ID              string          `json:"id"`
	Time            time.Time       `json:"time"`
	Topic           string          `json:"topic"`
	Type            string          `json:"type,omitempty"`
	Device          string          `json:"device,omitempty"`
	QoS             byte            `json:"qos"`
	Retain          bool            `json:"retain,omitempty"`
	ContentType     string          `json:"content_type,omitempty"`
	ResponseTopic   string          `json:"response_topic,omitempty"`
	CorrelationData []byte          `json:"correlation_data,omitempty"`
	UserProperties  [][2]string     `json:"user_properties,omitempty"`
	Payload         json.RawMessage `json:"payload,omitempty"`
	Text            *string         `json:"payload_text,omitempty"`
	Base64          []byte          `json:"payload_base64,omitempty"`
}

func documentOf(m *destination.Message) document {
	d := document{
		ID: m.ID, Time: m.Time, Topic: m.Topic, Type: m.Type, Device: m.Device, QoS: m.QoS, Retain: m.Retain,
		ContentType: m.ContentType, ResponseTopic: m.ResponseTopic, CorrelationData: m.CorrelationData,
	}
	for _, p := range m.User {
		d.UserProperties = append(d.UserProperties, [2]string{p.Key, p.Value})
	}
	switch {
	case !utf8.Valid(m.Payload):
		d.Base64 = m.Payload
	case json.Valid(m.Payload):
		d.Payload = m.Payload
	default:
		d.Text = new(string(m.Payload))
	}
	return d
}
