package api

import (
	"context"
	"time"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/integration/bridge"
)

// RetainedComparison compares the retained messages of a bridge's incoming routes on both sides.
type RetainedComparison struct {
	Status    string     `json:"status" enum:"running,complete,incomplete"`
	Finished  *time.Time `json:"finished,omitempty"`
	There     int        `json:"there" doc:"The messages that the other broker shows: the sum of same, different and missing."`
	Same      int        `json:"same" doc:"Those with the same payload here, or a later one that the bridge has brought."`
	Different int        `json:"different"`
	Missing   int        `json:"missing"`
	OnlyHere  int        `json:"only_here"`
	Copied    int        `json:"copied" doc:"Those that the bridge had not brought by itself."`
	Unseen    int        `json:"unseen" doc:"How many more the other broker counts below $SYS. It is an estimate."`
	Error     string     `json:"error,omitempty" doc:"Why the comparison does not cover everything."`

	Differences []RetainedDifference `json:"differences,omitempty" doc:"The first 100 that are missing or different."`
}

// RetainedDifference is a retained message of the other broker that is missing or different here.
type RetainedDifference struct {
	Topic  string `json:"topic" doc:"At the other broker."`
	Reason string `json:"reason"`
}

func comparisonOf(c *bridge.Comparison) *RetainedComparison {
	if c == nil {
		return nil
	}
	out := &RetainedComparison{
		Status: c.Status, Finished: optional(c.Finished), There: c.There, Same: c.Same, Different: c.Different,
		Missing: c.Missing, OnlyHere: c.OnlyHere, Copied: c.Copied, Unseen: c.Unseen, Error: c.Error,
	}
	for _, d := range c.Examples {
		out.Differences = append(out.Differences, RetainedDifference(d))
	}
	return out
}

func (s *server) syncBridge(ctx context.Context, actor iam.Actor, in *InBridge) (*body[Bridge], error) {
	if err := s.Bridges.Sync(ctx, actor, in.org(), in.Name); err != nil {
		return nil, err
	}
	return s.getBridge(ctx, actor, in)
}
