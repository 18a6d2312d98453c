package console

import (
	"cmp"
	"log/slog"
	"net/http"
	"time"

	"github.com/keepmq/keepmq/internal/base/csvsheet"
)

// StreamTimes replace the constants of the same names. Zero keeps one.
type StreamTimes struct{ WriteIn, CheckEvery time.Duration }

// NewWith is New with other times for streams.
func NewWith(c Config, times StreamTimes) (http.Handler, error) {
	s, err := newServer(c)
	if err != nil {
		return nil, err
	}
	s.writeIn = cmp.Or(times.WriteIn, s.writeIn)
	s.checkEvery = cmp.Or(times.CheckEvery, s.checkEvery)
	return s.routes(), nil
}

// MaxStreams is maxStreams.
const MaxStreams = maxStreams

// OwnHost is ownHost.
func OwnHost(host string) bool { return ownHost(host) }

// ServeCSV answers every request with downloadCSV.
func ServeCSV(write func(*csvsheet.Writer) error) http.Handler {
	s := &server{log: slog.New(slog.DiscardHandler)}
	return s.page(func(w http.ResponseWriter, r *http.Request) error { return s.downloadCSV(w, r, "file", write) })
}
