package tracing

import (
	"compress/gzip"
	"context"
	"crypto/tls"
	"crypto/x509"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	collector "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	"google.golang.org/protobuf/proto"

	"github.com/keepmq/keepmq/internal/base/secret"
)

// A receiver takes OTLP over HTTPS, as a collector does.
type receiver struct {
	*httptest.Server
	mu    sync.Mutex // guards the fields below
	spans map[string]map[string]string
	token string
}

func receive(t *testing.T) *receiver {
	r := &receiver{spans: map[string]map[string]string{}}
	r.Server = httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		z, err := gzip.NewReader(req.Body)
		if err != nil {
			t.Errorf("not compressed: %v", err)
			return
		}
		b, err := io.ReadAll(z)
		var got collector.ExportTraceServiceRequest
		if err != nil || proto.Unmarshal(b, &got) != nil || req.URL.Path != "/v1/traces" {
			t.Errorf("%s: %v", req.URL, err)
			return
		}
		r.mu.Lock()
		defer r.mu.Unlock()
		r.token = req.Header.Get("Authorization")
		for _, rs := range got.ResourceSpans {
			for _, ss := range rs.ScopeSpans {
				for _, s := range ss.Spans {
					says := map[string]string{"took": time.Duration(s.EndTimeUnixNano - s.StartTimeUnixNano).Truncate(time.Second).String(), "status": s.Status.GetCode().String()}
					for _, a := range s.Attributes {
						says[a.Key] = a.Value.GetStringValue()
						if a.Value.GetStringValue() == "" {
							says[a.Key] = strings.Trim(a.Value.String(), "int_value: ")
						}
					}
					says["trace"] = hexOf(s.TraceId)
					r.spans[s.Name] = says
				}
			}
		}
	}))
	t.Cleanup(r.Close)
	return r
}

func hexOf(b []byte) string {
	const digits = "0123456789abcdef"
	var s strings.Builder
	for _, c := range b {
		s.WriteByte(digits[c>>4])
		s.WriteByte(digits[c&15])
	}
	return s.String()
}

func (r *receiver) open(t *testing.T, ratio float64) *Teller {
	t.Helper()
	roots := x509.NewCertPool()
	roots.AddCert(r.Certificate())
	x, err := Open(context.Background(), Config{Endpoint: r.URL + "/v1/traces", TLS: &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12},
		Headers: secret.New("Authorization: Bearer abc\n"), Ratio: ratio, Version: "test", Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	return x
}

func TestSpans(t *testing.T) {
	r := receive(t)
	x := r.open(t, 1)
	req := httptest.NewRequest("GET", "/api/v1/orgs/abc123/devices/t/secret-device?token=x", nil)
	_, end := x.Request(req, "GET /api/v1/orgs/{org}/devices/{type}/{id}", "number-1")
	end(503)
	x.Connect(Connect{Began: time.Now().Add(-3 * time.Second), Version: "5.0", Over: "tls", Kind: "device", Code: 0x87})
	if err := x.Close(context.Background()); err != nil {
		t.Fatal(err)
	}
	api := r.spans["GET /api/v1/orgs/{org}/devices/{type}/{id}"]
	if api["http.response.status_code"] != "503" || api["status"] != "STATUS_CODE_ERROR" || api["keepmq.request"] != "number-1" {
		t.Errorf("%v", r.spans)
	}
	if c := r.spans["CONNECT"]; c["took"] != "3s" || c["mqtt.reason_code"] != "135" || c["keepmq.client.kind"] != "device" || c["status"] != "STATUS_CODE_UNSET" {
		t.Errorf("%v", r.spans)
	}
	for _, says := range r.spans {
		for name, value := range says {
			if strings.Contains(value, "secret-device") || strings.Contains(value, "token") {
				t.Errorf("%s tells which one it was: %s", name, value)
			}
		}
	}
	if r.token != "Bearer abc" {
		t.Errorf("the collector got the header %q", r.token)
	}
}

// Of what nobody asks for, a part is told; a request that is part of a trace goes on with it.
func TestParents(t *testing.T) {
	r := receive(t)
	x := r.open(t, 0)
	_, end := x.Request(httptest.NewRequest("GET", "/a", nil), "GET /a", "")
	end(200)
	req := httptest.NewRequest("GET", "/b", nil)
	req.Header.Set("Traceparent", "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01")
	_, end = x.Request(req, "GET /b", "")
	end(200)
	if err := x.Close(context.Background()); err != nil {
		t.Fatal(err)
	}
	if len(r.spans) != 1 || r.spans["GET /b"]["trace"] != "0af7651916cd43dd8448eb211c80319c" {
		t.Errorf("%v", r.spans)
	}
}

func TestNotOpened(t *testing.T) {
	var none *Teller
	_, end := none.Request(httptest.NewRequest("GET", "/a", nil), "GET /a", "")
	end(200)
	none.Connect(Connect{})
	if err := none.Close(context.Background()); err != nil {
		t.Error(err)
	}
	for name, c := range map[string]Config{
		"no TLS":     {Endpoint: "http://127.0.0.1/v1/traces", TLS: &tls.Config{MinVersion: tls.VersionTLS12}},
		"bad header": {Endpoint: "https://127.0.0.1/v1/traces", TLS: &tls.Config{MinVersion: tls.VersionTLS12}, Headers: secret.New("Bearer abc")},
	} {
		if _, err := Open(context.Background(), c); err == nil || strings.Contains(err.Error(), "abc") {
			t.Errorf("%s: %v", name, err)
		}
	}
}
