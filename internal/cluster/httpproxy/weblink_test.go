package httpproxy

import (
	"crypto/tls"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"strings"
	"testing"
)

// Whatever a client puts into the link's header fields, identity sees the truth.
func FuzzRequest(f *testing.F) {
	f.Add("192.0.2.9:1", "mq.example.com")
	f.Add("MIIB", "odd\r\nname")
	f.Fuzz(func(t *testing.T, sent, name string) {
		trust := func(tls.ConnectionState) error { return nil }
		in := httptest.NewRequest(http.MethodGet, "https://example.com/", nil)
		in.TLS.ServerName, in.Header = name, http.Header{addressField: {sent}, nameField: {sent}, certificateField: {sent}}
		_, _ = Restore(in, trust)
		_, _ = ReadAddress(strings.NewReader(sent))

		p := &httputil.ProxyRequest{In: in, Out: in.Clone(t.Context())}
		describe(p)
		p.Out.RemoteAddr, p.Out.TLS = "", nil
		got, err := Restore(p.Out, trust)
		if err != nil || got.RemoteAddr != in.RemoteAddr || got.TLS.ServerName != name || len(got.TLS.PeerCertificates) > 0 {
			t.Fatal(got, err)
		}
		if _, err := Restore(p.Out, func(tls.ConnectionState) error { return io.EOF }); err == nil {
			t.Error("the check of the certificate was ignored")
		}
	})
}
