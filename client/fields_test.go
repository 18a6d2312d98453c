package client_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/client"
)

func TestWithFieldsSendsZeros(t *testing.T) {
	requests := make(chan string, 2)
	s := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		requests <- r.URL.RawQuery + string(body)
		_, _ = io.WriteString(w, "{}")
	}))
	defer s.Close()
	c := client.Client{Server: s.URL, HTTP: s.Client()}
	ctx := client.WithFields(t.Context(), map[string]any{"below": 0})
	if _, err := c.CreateAlarmRule(ctx, "abc123", client.AlarmRule{Channel: "celsius"}); err != nil {
		t.Fatal(err)
	}
	ctx = client.WithFields(t.Context(), map[string]any{"expires_within": 0})
	if _, err := c.ListEndingCertificates(ctx, "abc123", client.ListEndingCertificatesQuery{Late: true}); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{`"below":0,"channel":"celsius"`, "expires_within=0&late=true"} {
		if got := <-requests; !strings.Contains(got, want) {
			t.Errorf("sent %s, want %s", got, want)
		}
	}
}

func TestNestedZerosAndNamesOfDots(t *testing.T) {
	requests := make(chan string, 1)
	s := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		requests <- r.RequestURI + string(body)
		_, _ = io.WriteString(w, "{}")
	}))
	defer s.Close()
	c := client.Client{Server: s.URL, HTTP: s.Client()}
	ctx := client.WithFields(t.Context(), map[string]any{"mapping.register": 0})
	if _, err := c.CreateType(ctx, "..", client.NewDeviceType{ID: "t", Mapping: client.Mapping{Preset: "tasmota"}}); err != nil {
		t.Fatal(err)
	}
	if got := <-requests; got != `/api/v1/orgs/%2E%2E/types{"id":"t","mapping":{"preset":"tasmota","register":0}}` {
		t.Errorf("got %s", got)
	}
}
