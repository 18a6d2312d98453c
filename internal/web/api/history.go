package api

import (
	"context"
	"time"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/operations/usage"
)

func (s *server) historyRoutes(r router) {
	get(r, "/orgs/{org}/history", "get-history", "Show what an organisation has used in the last hour, day or month", s.getHistory)
}

// HistoryPart is what an organisation used in a part of time.
type HistoryPart struct {
	Time        time.Time `json:"time" doc:"When it began."`
	Connections int64     `json:"connections" doc:"The peak number at one time."`
	Received    int64     `json:"received" doc:"Messages from clients."`
	Sent        int64     `json:"sent" doc:"Messages to clients."`
	Bytes       int64     `json:"bytes" doc:"Of MQTT and HTTP messaging, sent and received."`
	Stored      int64     `json:"stored_bytes" doc:"What was stored for clients at the end of the interval."`
	KeptIn      float64   `json:"kept_in_ms" doc:"The 99th percentile of the time to write messages to disk, server-wide; 0: none were written."`
}

// getHistory returns the last hour, day or month in equal parts, oldest first.
func (s *server) getHistory(ctx context.Context, actor iam.Actor, in *struct {
	InOrg
	Over string `query:"over" enum:"hour,day,month" default:"hour" doc:"By minutes, quarters of an hour, or six hours."`
}) (*body[list[HistoryPart]], error) {
	all, _, err := s.UsageLog.Over(ctx, actor, in.org(), in.Over)
	return replyPage(all, "", err, func(p usage.Point) HistoryPart {
		return HistoryPart{Time: p.At, Connections: p.Connections, Received: p.In, Sent: p.Out, Bytes: p.Bytes, Stored: p.Stored, KeptIn: float64(p.KeptIn.Microseconds()) / 1000}
	})
}
