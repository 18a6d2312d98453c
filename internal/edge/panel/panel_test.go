package panel

import (
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/edge/link"
)

func TestSignIn(t *testing.T) {
	if _, err := Hash(secret.New("short")); err == nil {
		t.Error("a short password is accepted")
	}
	synctest.Test(t, func(t *testing.T) {
		hash, _ := hashWith(secret.New("right"), 1, "salt")
		h := (&Panel{Config: Config{Hash: func() ([]byte, error) { return hash, nil }, Log: slog.New(slog.DiscardHandler),
			Report: func() link.Report { return link.Report{} }, Tunnels: func() int32 { return 0 }}}).handler()
		header := http.Header{"Content-Type": {"application/x-www-form-urlencoded"}}
		want := func(code int, method, path, password string) {
			t.Helper()
			r, w := httptest.NewRequest(method, path, strings.NewReader("password="+password)), httptest.NewRecorder()
			r.Header = header
			h.ServeHTTP(w, r)
			if w.Code != code {
				t.Fatalf("%s: %d, want %d", path, w.Code, code)
			}
			if c := w.Header().Get("Set-Cookie"); c != "" {
				header.Set("Cookie", c)
			}
		}
		for range attemptBurst {
			want(401, "POST", "/sign-in", "wrong")
		}
		want(429, "POST", "/sign-in", "right")
		want(401, "GET", "/status", "")
		for _, end := range []func(){
			func() { want(204, "POST", "/sign-out", "") },
			func() { time.Sleep(sessionLife) },
			func() { hash, _ = hashWith(secret.New("new"), 1, "salt") },
		} {
			time.Sleep(attemptEvery)
			want(204, "POST", "/sign-in", "right")
			want(200, "GET", "/status", "")
			end()
			want(401, "GET", "/status", "")
		}
		hash = nil
		want(401, "POST", "/sign-in", "")
		header.Set("Sec-Fetch-Site", "cross-site")
		want(403, "POST", "/sign-in", "new")
	})
}
