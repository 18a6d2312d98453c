package cloudmqtt

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/iam/rbac"
)

// FuzzRequest makes any request: any method, path, query and body. It is answered, and
// never with an internal error; a refusal says why and repeats no credential.
func FuzzRequest(f *testing.F) {
	for _, s := range [][3]string{
		{"POST", "/user", `{"username":"ann","password":"s3cret-1"}`},
		{"PUT", "/user/ann", `{"password":"s3cret-2"}`},
		{"GET", "/user?limit=2&page=3&query=a", ""},
		{"POST", "/acl", `{"type":"topic","username":"ann","pattern":"a/%u/#","read":true,"write":true}`},
		{"POST", "/acl", `{"type":"pattern","username":null,"pattern":"+/%c","read":true}`},
		{"DELETE", "/acl", `{"username":"ann","topic":"a/%u/#"}`},
		{"GET", "/acl", ""},
		{"POST", "/instance/reset", ""},
		{"GET", "/../%2e%2e/\x00", `[`},
	} {
		f.Add(s[0], s[1], []byte(s[2]))
	}
	x := start(f)
	word, _ := x.key(f, x.ours, rbac.All)
	f.Fuzz(func(t *testing.T, method, target string, body []byte) {
		path, query, _ := strings.Cut(target, "?")
		if plain, err := url.PathUnescape(path); err == nil {
			path = plain
		}
		r := &http.Request{
			Method: method, URL: &url.URL{Path: ofInstance + path, RawQuery: query}, Host: "localhost", RequestURI: target,
			Proto: "HTTP/1.1", ProtoMajor: 1, ProtoMinor: 1, RemoteAddr: "127.0.0.1:1",
			Header: http.Header{"Content-Type": {"application/json"}}, Body: io.NopCloser(bytes.NewReader(body)), ContentLength: int64(len(body)),
		}
		r.SetBasicAuth("", word)
		w := httptest.NewRecorder()
		x.handler.ServeHTTP(w, r.WithContext(t.Context()))
		if w.Code >= 500 {
			t.Fatalf("%s %q %q: %d %s\n%s", method, target, body, w.Code, w.Body, x.log)
		}
		if w.Code < 400 || method == http.MethodHead {
			return
		}
		var no struct{ Error string }
		if err := json.Unmarshal(w.Body.Bytes(), &no); err != nil || no.Error == "" || strings.Contains(w.Body.String(), word) {
			t.Fatalf("%s %q %q: %d %s", method, target, body, w.Code, w.Body)
		}
	})
}
