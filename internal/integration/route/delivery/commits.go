package delivery

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/keepmq/keepmq/internal/integration/route/destination"
)

// This file notices a destination that has gone back in time, as after a failover to a replica that
// was behind. Its position is then that of an earlier commit.

const (
	maxCommits    = 1024    // that are remembered; beyond that, the older ones are thinned out
	storedCommits = 64      // of them outlast a restart
	maxRecent     = 4 << 20 // bytes of delivered messages that are kept in memory, to be sent again
	inputSize     = 400     // the memory of an Input besides its texts
)

// A span is some messages, and when the first and the last of them were received.
type span struct {
	Messages uint64    `json:"messages,omitempty"`
	From     time.Time `json:"from,omitzero"`
	To       time.Time `json:"to,omitzero"`
	AtMost   bool      `json:"at_most,omitempty"` // Messages is an upper bound
}

func (s *span) add(other span) {
	if other.Messages == 0 {
		return
	}
	if s.Messages == 0 || other.From.Before(s.From) {
		s.From = other.From
	}
	if other.To.After(s.To) {
		s.To = other.To
	}
	s.Messages += other.Messages
	s.AtMost = s.AtMost || other.AtMost
}

func spanOf(inputs []Input) (s span) {
	for i := range inputs {
		s.add(span{Messages: 1, From: inputs[i].Time, To: inputs[i].Time})
	}
	return s
}

// A commit is a position that the destination has confirmed.
type commit struct {
	Offset    uint64 `json:"offset"`
	Number    uint64 `json:"number"`    // Position.Retried
	Delivered span   `json:"delivered"` // since the commit before

	Last     string    `json:"last,omitempty"`    // the ID of the last of those messages
	Earliest time.Time `json:"earliest,omitzero"` // no row of that message, or of inputs, has an earlier time

	inputs []Input // those messages, while they are recent
	size   int
}

// A commitLog is the last commits of a job, oldest first. It is stored with the counts.
// The worker's goroutine changes it under worker.mu.
type commitLog struct {
	Epoch   string   `json:"epoch"`
	Version string   `json:"version"`         // of the job
	Place   string   `json:"place,omitempty"` // of the job
	Commits []commit `json:"commits"`
	Lost    span     `json:"lost,omitzero"` // the losses that the owner has not been told of yet

	recent int     // the sum of the commits' sizes
	resend []Input // messages that the destination has lost, and that are still to be sent again
}

func (l *commitLog) resending() bool { return len(l.resend) > 0 }

func (l *commitLog) add(c commit) {
	l.Commits = append(l.Commits, c)
	l.recent += c.size
	for i := 0; l.recent > maxRecent; i++ {
		l.forgetInputs(i)
	}
	if len(l.Commits) > maxCommits {
		for i := range len(l.Commits)/2 + 1 {
			l.forgetInputs(i)
		}
		l.Commits = thinned(l.Commits)
	}
}

func (l *commitLog) forgetInputs(i int) {
	l.recent -= l.Commits[i].size
	l.Commits[i].inputs, l.Commits[i].size = nil, 0
}

// thinned returns a copy in which the commits of the older half are merged in pairs. The first commit stays.
func thinned(all []commit) []commit {
	out := []commit{all[0]}
	i := 1
	for ; i < len(all)/2; i += 2 {
		both := all[i+1]
		both.Delivered.add(all[i].Delivered)
		if both.Last == "" {
			both.Last, both.Earliest = all[i].Last, all[i].Earliest
		}
		out = append(out, both)
	}
	return append(out, all[i:]...)
}

// stored returns the part of the log that survives a restart. A restart loses the messages that are still to be sent again.
func (l *commitLog) stored() (s commitLog, unsent uint64) {
	s = commitLog{Epoch: l.Epoch, Version: l.Version, Place: l.Place, Commits: slices.Clone(l.Commits), Lost: l.Lost}
	for len(s.Commits) > storedCommits {
		s.Commits = thinned(s.Commits)
	}
	waiting := spanOf(l.resend)
	waiting.AtMost = true
	s.Lost.add(waiting)
	return s, waiting.Messages
}

// indexOf returns the last commit that a destination at this position has.
func (l *commitLog) indexOf(offset, number uint64) (i int, exact bool) {
	i = slices.IndexFunc(l.Commits, func(c commit) bool { return c.Number == number })
	if i >= 0 {
		return i, true
	}
	// That commit is thinned out, or is newer than the log.
	i = len(l.Commits) - 1
	for i > 0 && l.Commits[i].Offset > offset {
		i--
	}
	return i, false
}

// rewind drops the commits that a destination at this position lacks. It puts their recent messages
// into resend, and returns the others.
func (l *commitLog) rewind(offset, number uint64) (lost span) {
	i, exact := l.indexOf(offset, number)
	var resend []Input
	for _, c := range l.Commits[i+1:] {
		l.recent -= c.size
		if c.inputs == nil {
			lost.add(c.Delivered)
		}
		resend = append(resend, c.inputs...)
	}
	l.Commits = slices.Delete(l.Commits, i+1, len(l.Commits))
	if !exact {
		l.add(commit{Offset: offset, Number: number})
	}
	l.resend = append(resend, l.resend...)
	lost.AtMost = lost.AtMost || !exact
	l.Lost.add(lost)
	return lost
}

// remember adds a committed batch to the log.
func (w *worker) remember(b *batch) {
	if !w.job.Kind.Transactional || b.isEmpty() {
		return
	}
	c := commit{Offset: b.upto.Offset, Number: b.upto.Retried, inputs: make([]Input, 0, len(b.messages))}
	failed := b.judgement.failed
	for i := range b.messages {
		if len(failed) > 0 && failed[0].Index == i {
			failed = failed[1:]
			continue
		}
		in := *b.inputOf(i)
		in.retried, in.resent, in.seen = false, true, true
		in.stored = nil
		c.note(&b.messages[i])
		c.inputs = append(c.inputs, in)
		c.size += in.size()
	}
	c.Delivered = spanOf(c.inputs)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.commits.add(c)
}

// note records the data that is needed to search for a delivered message.
func (c *commit) note(m *destination.Message) {
	if c.Last == "" || m.Time.Before(c.Earliest) {
		c.Earliest = m.Time
	}
	if len(m.Readings) > 0 { // the first is enough to find the message
		if at := m.TimeOf(m.Readings[0]); at.Before(c.Earliest) {
			c.Earliest = at
		}
	}
	c.Last = m.ID
}

// size estimates the memory that an input holds.
func (in *Input) size() int {
	p := &in.Properties
	n := inputSize + len(in.Topic) + len(in.Payload) + len(p.ContentType) + len(p.ResponseTopic) + len(p.CorrelationData)
	for _, u := range p.User {
		n += len(u.Key) + len(u.Value)
	}
	return n
}

// resend writes one batch of the messages that the destination has lost. They count as delivered already.
func (w *worker) resend(ctx context.Context, stage Stage) error {
	b := w.doubt
	if b == nil || b.upto != w.committed {
		var err error
		if b, err = w.build(stage, w.commits.resend); err != nil {
			return err
		}
		if err := w.write(ctx, b); err != nil {
			w.setStuck(b, 0)
			return err
		}
	}
	w.doubt = nil
	w.offset = b.upto.Offset
	w.remember(b)
	// The job's condition or its owner's rights may now leave out messages that passed the first time.
	gone := spanOf(b.inputs)
	gone.Messages = b.counts.Filtered
	refused := uint64(len(b.judgement.failed))
	w.count(Counts{Resent: b.counts.Delivered - refused, Rejected: b.counts.Rejected + refused, DroppedRewound: gone.Messages})
	w.noteProgress(b)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.commits.Lost.add(gone)
	w.commits.resend = slices.Clone(w.commits.resend[len(b.inputs):])
	return nil
}

// reportRewind tells the owner which messages the destination has lost, and reports whether that is done.
func (w *worker) reportRewind(ctx context.Context, resent uint64) bool {
	w.mu.Lock()
	lost := w.commits.Lost
	w.commits.Lost = span{}
	w.mu.Unlock()
	if lost.Messages == 0 && resent == 0 {
		return true
	}
	summary := fmt.Sprintf("Its destination has lost messages that it had confirmed. Sent again: %d. Gone: %v.", resent, lost)
	raised := w.raise(ctx, "route.rewound", summary)
	w.mu.Lock()
	defer w.mu.Unlock()
	if !raised {
		w.commits.Lost.add(lost)
		return false
	}
	w.told.Resent += resent
	w.saved = Counts{} // so that the log is stored again
	return true
}

func (s span) String() string {
	if s.Messages == 0 {
		return "none"
	}
	text := fmt.Sprintf("%d, received from %s to %s UTC", s.Messages, s.From.UTC().Format(time.DateTime), s.To.UTC().Format(time.DateTime))
	if s.AtMost {
		return "up to " + text
	}
	return text
}
