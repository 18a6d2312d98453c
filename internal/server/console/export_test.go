package console

import (
	"cmp"
	"net/http"
	"time"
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
