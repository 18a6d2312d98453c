// Package panel is the agent's local page: current values and the state of the uplink,
// for someone who stands at the machine. It works without the server, speaks only TLS,
// needs a password, and changes nothing.
package panel

import (
	"context"
	"crypto/tls"
	"embed"
	"encoding/json"
	"io/fs"
	"log/slog"
	"net"
	"net/http"
	"time"

	"golang.org/x/net/netutil"

	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/edge/link"
)

// A Config holds the settings and dependencies of a Panel. All fields are required.
type Config struct {
	Address     string
	Certificate tls.Certificate
	Hash        func() ([]byte, error) // of the current password
	Device      string
	Report      func() link.Report
	Tunnels     func() int32
	Log         *slog.Logger
}

// A Panel is the page and its listener.
type Panel struct {
	Config
	listener net.Listener
	gate     gate
}

// Open listens. The caller must call Run.
func Open(c Config) (*Panel, error) {
	ln, err := net.Listen("tcp", c.Address)
	if err != nil {
		return nil, err
	}
	return &Panel{Config: c, listener: tls.NewListener(netutil.LimitListener(ln, 32),
		&tls.Config{MinVersion: tls.VersionTLS12, Certificates: []tls.Certificate{c.Certificate}})}, nil
}

// URL returns where the page is.
func (p *Panel) URL() string { return "https://" + p.listener.Addr().String() }

// Run serves until ctx ends.
func (p *Panel) Run(ctx context.Context) {
	s := &http.Server{Handler: p.handler(), ReadTimeout: 10 * time.Second, WriteTimeout: time.Minute, MaxHeaderBytes: 16 << 10,
		ErrorLog: slog.NewLogLogger(p.Log.Handler(), slog.LevelDebug)}
	context.AfterFunc(ctx, func() { s.Close() })
	err := s.Serve(p.listener)
	if ctx.Err() == nil {
		p.Log.Error("the local page has stopped", "err", err)
	}
}

//go:embed assets
var assets embed.FS

const cookieName = "__Host-keepmq-edge"

// handler serves static files that fetch /status. Go's templates would keep the linker
// from dropping unused methods, which costs megabytes.
func (p *Panel) handler() http.Handler {
	mux := http.NewServeMux()
	files, _ := fs.Sub(assets, "assets") // the name is valid
	mux.Handle("GET /", http.FileServerFS(files))
	mux.HandleFunc("GET /status", p.status)
	mux.HandleFunc("POST /sign-in", p.signIn)
	mux.HandleFunc("POST /sign-out", func(w http.ResponseWriter, r *http.Request) {
		p.gate.leave(tokenOf(r))
		w.WriteHeader(http.StatusNoContent)
	})
	guarded := http.MaxBytesHandler(http.NewCrossOriginProtection().Handler(mux), 16<<10)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Security-Policy", "default-src 'self'; frame-ancestors 'none'; form-action 'self'; base-uri 'none'")
		w.Header().Set("X-Content-Type-Options", "nosniff")
		w.Header().Set("Cache-Control", "no-store")
		guarded.ServeHTTP(w, r)
	})
}

func tokenOf(r *http.Request) string {
	if c, err := r.Cookie(cookieName); err == nil {
		return c.Value
	}
	return ""
}

func (p *Panel) status(w http.ResponseWriter, r *http.Request) {
	if hash, err := p.Hash(); err != nil || !p.gate.admits(tokenOf(r), hash) {
		http.Error(w, "Sign in first.", http.StatusUnauthorized)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(struct {
		link.Report
		Device  string `json:"device"`
		Tunnels int32  `json:"tunnels"`
	}{p.Report(), p.Device, p.Tunnels()})
}

func (p *Panel) signIn(w http.ResponseWriter, r *http.Request) {
	hash, err := p.Hash()
	if err != nil {
		http.Error(w, "The password cannot be read. Set it again with keepmq-edge password.", http.StatusServiceUnavailable)
		return
	}
	password := secret.New(r.PostFormValue("password"))
	switch {
	case !p.gate.attempt():
		http.Error(w, "Too many attempts. Wait ten seconds.", http.StatusTooManyRequests)
	case !matches(hash, password):
		p.Log.Warn("local page: wrong password", "address", r.RemoteAddr)
		http.Error(w, "The password is wrong.", http.StatusUnauthorized)
	default:
		p.Log.Info("local page: signed in", "address", r.RemoteAddr)
		http.SetCookie(w, &http.Cookie{Name: cookieName, Value: p.gate.enter(hash), Path: "/", Secure: true, HttpOnly: true, SameSite: http.SameSiteStrictMode})
		w.WriteHeader(http.StatusNoContent)
	}
}
