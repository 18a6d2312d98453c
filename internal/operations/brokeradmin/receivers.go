package brokeradmin

import (
	"context"
	"fmt"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/broker"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// An Outcome is what a subscription would do with a message that is published now with QoS 1.
type Outcome string

// The outcomes. They appear in the API.
const (
	Delivered   Outcome = "delivered"   // sent to the connected client
	Queued      Outcome = "queued"      // kept until the client returns
	Shared      Outcome = "shared"      // it takes turns with other members of its group
	Standby     Outcome = "standby"     // another member of its group gets it
	Missed      Outcome = "missed"      // offline, with QoS 0
	Withheld    Outcome = "withheld"    // by the client's access rules
	Full        Outcome = "full"        // its queue has no room
	Blocked     Outcome = "blocked"     // the message is refused because another subscriber's queue is full
	Conditional Outcome = "conditional" // it depends on who sends the message
)

// A Receiver is a subscription that matches a topic.
type Receiver struct {
	Client       Client // with only its names and Connected
	Subscription engine.Subscription
	Outcome      Outcome
	Reason       string // the outcome in words
	Predicted    bool   // judged by its account's rules, since there is no connection to ask
}

// Receivers is a page of the subscriptions that match a topic, sorted by client identifier.
type Receivers struct {
	Items []Receiver
	Next  string
	// These count the subscriptions of all pages, whatever the access rules say.
	Total, Offline, Full int64
}

// Receivers says who gets a message on a topic, among the clients that the actor may see.
func (s *Service) Receivers(ctx context.Context, a iam.Actor, org auth.OrgID, text string, p iam.Page) (Receivers, error) {
	visible, err := s.cfg.Access.VisibleClients(ctx, a, org)
	if err != nil {
		return Receivers{}, err
	}
	name, err := topic.ParseName(text)
	if err != nil {
		return Receivers{}, errs.E(errs.Invalid, "topic: %s; give one topic without wildcards, such as site/hall/state", errs.Message(err))
	}
	if namesHiddenDevice(org, text, visible) {
		return Receivers{}, errs.E(errs.Denied, "the topic belongs to a device that you may not see; this takes device:read for that device")
	}
	builder, err := newPageBuilder[*engine.Subscriber]("receivers", p)
	if err != nil {
		return Receivers{}, err
	}
	var out Receivers
	refused := false
	for sub, err := range s.cfg.Engine.Subscribers(ctx, org, name) {
		if err != nil {
			return Receivers{}, err
		}
		owner := sub.Session.Owner
		if !visible(owner) {
			continue
		}
		out.count(sub)
		refused = refused || sub.Full && sub.Members <= 1 && !sub.EndWhenFull
		builder.add(sub, sub.Session.Client, owner.Kind.String(), owner.ID, sub.Subscription.Group, sub.Subscription.Filter.String())
	}
	page, next := builder.page()
	out.Next = next
	out.Items, err = s.judge(ctx, org, name, page)
	for i := range out.Items {
		if r := &out.Items[i]; refused && (r.Outcome == Delivered || r.Outcome == Queued || r.Outcome == Shared) {
			r.Outcome, r.Reason = Blocked, "another subscriber's queue is full, so a message with QoS 1 or 2 is refused for all"
		}
	}
	return out, err
}

func (r *Receivers) count(sub *engine.Subscriber) {
	r.Total++
	if !sub.Connected {
		r.Offline++
	}
	if sub.Full {
		r.Full++
	}
}

// judge applies access rules to subscriptions. A connection's own grant decides, since its token
// may allow less than its account does.
func (s *Service) judge(ctx context.Context, org auth.OrgID, name topic.Name, subs []*engine.Subscriber) ([]Receiver, error) {
	inquiry := broker.Inquiry{Org: org, Topic: &name}
	for _, sub := range subs {
		if sub.Connected {
			inquiry.Sessions = append(inquiry.Sessions, sub.Session)
		}
	}
	states, err := s.cfg.Brokers().InspectClients(ctx, inquiry)
	if err != nil {
		return nil, err
	}
	verdicts := map[engine.SessionID]broker.Verdict{}
	for _, state := range states {
		verdicts[state.Session] = state.Verdict
	}
	var all []Receiver
	for _, sub := range subs {
		verdict, known := verdicts[sub.Session]
		r := Receiver{Client: newClient(sub.Session), Subscription: sub.Subscription, Predicted: !known}
		r.Client.Connected = sub.Connected
		if !known {
			verdict, err = s.predict(ctx, r.Client, sub.Subscription.Filter, name)
			if err != nil {
				return nil, err
			}
		}
		r.Outcome, r.Reason = outcomeOf(sub, verdict)
		all = append(all, r)
	}
	return all, nil
}

// lockedOut is the verdict about a client that would get no grant at all.
const lockedOut broker.Verdict = 0

func (s *Service) predict(ctx context.Context, c Client, f topic.Filter, name topic.Name) (broker.Verdict, error) {
	grant, err := s.cfg.ExpectedGrant(ctx, c.Who, c.ClientID)
	if err != nil || grant == nil {
		return lockedOut, err
	}
	if !grant.MaySubscribe(f) {
		return broker.Withheld, nil // the subscription is suspended
	}
	return broker.VerdictOf(grant, name), nil
}

// outcomeOf follows the order of a delivery: access rules come first, and then the room in the queue.
func outcomeOf(sub *engine.Subscriber, verdict broker.Verdict) (Outcome, string) {
	shared := sub.Members > 1
	switch {
	case verdict == lockedOut:
		return Withheld, "it cannot connect while its account is disabled, locked or expired"
	case verdict == broker.Withheld && shared:
		return Withheld, "its access rules do not allow this topic, so its group passes it over"
	case verdict == broker.Withheld:
		return Withheld, "its access rules do not allow this topic"
	case sub.Full && shared:
		return Full, "its queue is full, so its group passes it over while another member has room"
	case sub.Full && sub.EndWhenFull:
		return Full, "its queue is full, so a message with QoS 1 or 2 ends its session"
	case sub.Full:
		return Full, "its queue is full, so a message with QoS 1 or 2 is refused to its publisher"
	case !sub.Connected && sub.Subscription.QoS == 0:
		return Missed, "it is offline, and nothing is kept for a subscription with QoS 0"
	case !sub.Connected && sub.Ready > 0:
		return Standby, "it is offline, and connected members of its group come first"
	case verdict == broker.OwnShadowOnly:
		return Conditional, "it is no back end, so it gets the server's messages only if this shadow is its own"
	case sub.Ready > 1:
		return Shared, fmt.Sprintf("%d connected members of its group take turns", sub.Ready)
	case sub.Connected:
		return Delivered, "it is connected"
	case shared:
		return Shared, "no member of its group can take it now, so a message with QoS 1 or 2 waits for one of them"
	}
	return Queued, "it is offline, and a message with QoS 1 or 2 waits for it"
}
