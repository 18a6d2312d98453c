package agent

import (
	"github.com/keepmq/keepmq/internal/edge/localmqtt"
)

const (
	sessionsFile    = "mqtt-sessions.json"
	maxSessionsFile = 16 << 20
)

// openSessions loads the stored state of the sessions at local brokers. It gives the
// collector the log of their marks.
func (s *station) openSessions() localmqtt.Config {
	d := s.device
	stored, err := readFile(d.home, sessionsFile, maxSessionsFile)
	if ignoreMissing(err) != nil {
		s.log.Error("the list of sessions at local brokers cannot be read", "file", sessionsFile, "err", err)
	}
	log, marks := openMarkLog(d.home, s.spool)
	s.collector.markLog = log
	return localmqtt.Config{
		Agent:  d.settings.Server + " " + d.identity.ClientID(),
		Stored: stored,
		Marks:  marks,
		Save:   func(b []byte) error { return writeAtomic(d.home, sessionsFile, b) },
		Gap:    s.gaps.add,
		Log:    s.log,
	}
}
