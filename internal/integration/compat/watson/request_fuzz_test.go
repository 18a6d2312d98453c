package watson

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
// never with an internal error; a refusal has the platform's envelope and repeats no
// credential.
func FuzzRequest(f *testing.F) {
	for _, s := range [][3]string{
		{"POST", "/device/types", `{"id":"pump","classId":"Gateway","deviceInfo":{"model":null},"metadata":{"a":[1]}}`},
		{"PUT", "/device/types/pump", `{"description":null,"deviceInfo":{"model":"M"},"metadata":null}`},
		{"POST", "/device/types/pump/devices", `{"deviceId":"p1","authToken":"s3cret-1","location":{"latitude":1,"longitude":2,"measuredDateTime":"2020-01-02T03:04:05"}}`},
		{"PUT", "/device/types/pump/devices/p1", `{"status":{"alert":{"enabled":true}},"extensions":{"b":{}}}`},
		{"POST", "/device/types/pump/devices/p1/diag/logs", `{"message":"m","severity":2,"data":"AA==","timestamp":null}`},
		{"GET", "/bulk/devices?_limit=2&_bookmark=3.W10&_sort=typeId,deviceId&typeId=pump", ""},
		{"POST", "/bulk/devices/add", `[{"typeId":"pump","deviceId":"p2"},{}]`},
		{"PUT", "/authorization/devices/g%3Aours00%3Apump%3Ap1/withroles", `{"status":0,"roles":[{"roleId":"PD_STANDARD_GW_DEVICE","roleStatus":1},"x"]}`},
		{"PUT", "/authorization/apikeys/a-ours00-0123456789/role", `{"roles":["a"],"rolesToGroups":{"a":["g"]}}`},
		{"GET", "/clientconnectionstates?connectedAfter=2020-01-01&connectionStatus=connected", ""},
		{"GET", "/usage/data-traffic?start=2020-01-01&end=2020-01-31&detail=true", ""},
		{"PUT", "/config/lec", `{"enabled":true,"ttlDays":45}`},
		{"POST", "/authentication/cacertificates", `{"comments":"c","certificate":"-----BEGIN CERTIFICATE-----\n"}`},
		{"GET", "/../%2e%2e/\x00", `[`},
	} {
		f.Add(s[0], s[1], []byte(s[2]))
	}
	x := start(f)
	who := x.key(f, x.ours, rbac.All)
	f.Fuzz(func(t *testing.T, method, target string, body []byte) {
		if strings.Contains(target, who.key) {
			return // it would end the key of all that follow
		}
		path, query, _ := strings.Cut(target, "?")
		if plain, err := url.PathUnescape(path); err == nil {
			path = plain
		}
		req := &http.Request{
			Method: method, URL: &url.URL{Path: base + path, RawQuery: query}, Host: "localhost", RequestURI: target,
			Proto: "HTTP/1.1", ProtoMajor: 1, ProtoMinor: 1, RemoteAddr: "127.0.0.1:1",
			Header: http.Header{"Content-Type": {"application/json"}}, Body: io.NopCloser(bytes.NewReader(body)), ContentLength: int64(len(body)),
		}
		req.SetBasicAuth(who.key, who.token)
		w := httptest.NewRecorder()
		x.handler.ServeHTTP(w, req.WithContext(t.Context()))
		if w.Code >= 500 && w.Code != http.StatusServiceUnavailable || w.Code == http.StatusServiceUnavailable && strings.Contains(x.log.String(), w.Header().Get("X-Request-Id")) {
			t.Fatalf("%s %q %q: %d %s\n%s", method, target, body, w.Code, w.Body, x.log)
		}
		if w.Code < 400 || method == http.MethodHead {
			return
		}
		var r refusal
		if err := json.Unmarshal(w.Body.Bytes(), &r); err != nil || r.Exception.ID == "" || strings.Contains(w.Body.String(), who.token) {
			t.Fatalf("%s %q %q: %d %s", method, target, body, w.Code, w.Body)
		}
	})
}
