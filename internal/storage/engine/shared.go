package engine

import "context"

// An Origin identifies a publication in a cluster. A node that gets no answer from a leader sends the same
// publication to the next leader, and it must not be stored or delivered twice.
type Origin struct {
	Sender  uint64 // the token of the node; 0: the publication is never repeated
	Number  uint64 // unique for its sender
	Settled uint64 // the sender has the answers to all lower numbers, and will not repeat them
	Stored  bool   // an earlier leader has stored it, so it goes only to those who keep no queue
}

// A Sender is a node that holds sessions in a replicated engine.
type Sender struct {
	Token  uint64
	Node   uint64
	Stored map[uint64]bool // the numbers of its stored publications that it may still repeat
}

// Senders is how an engine tells its successor which nodes hold sessions, and what they have stored.
type Senders interface {
	// LoadSenders returns the recorded senders. Call it once, before anything is published.
	LoadSenders(ctx context.Context) ([]Sender, error)
	// AddSender records a sender. From then on, each publication of it that is stored with QoS 1 or 2
	// is noted in the same commit.
	AddSender(ctx context.Context, token, node uint64) error
	// RemoveSender forgets a sender, and returns when that is durable.
	RemoveSender(ctx context.Context, token uint64) error
}

// Bounds are the limits that hold for the clients of all brokers together.
type Bounds struct {
	Org, Type, Client int64 // connections
	WillBytes         int64 // of the organisation's wills that wait
}

// Uncounted in Bounds.Org or Bounds.Client says that another Claim of the same connection counts against that limit.
const Uncounted = 1<<63 - 1
