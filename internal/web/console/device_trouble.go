package console

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/device/inventory"
	"github.com/keepmq/keepmq/internal/device/presence"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/refusals"
	"github.com/keepmq/keepmq/internal/mqtt/refusal"
)

// A trouble says why a device is not online, and what to do about it.
type trouble struct {
	Level, Icon   string // Level is that of a badge
	Title, Remedy string
	Refusal       *refusal.Refusal // the last one, if that is the cause and the person may see it
	Links         []tab
}

// lastRefusal returns the latest refusal of a device that matches, or nil if the person may see none.
func (s *server) lastRefusal(ctx context.Context, actor iam.Actor, d records.Device, match func(refusal.Refusal) bool) (*refusal.Refusal, error) {
	all, err := s.registry.Verifier.RefusedLately(ctx, actor, d.Org, d.Principal())
	i := slices.IndexFunc(all, match)
	if i < 0 {
		return nil, optional(err)
	}
	return &all[i], nil
}

func isConnect(x refusal.Refusal) bool { return x.Action == "connect" }

func isRecentTopic(x refusal.Refusal) bool {
	return x.Topic != "" && !x.Accepted && time.Since(x.Last) < recentRefusal
}

// diagnose returns the reason why the page's device is not online or its messages do not arrive, or nil.
func (s *server) diagnose(ctx context.Context, actor iam.Actor, p devicePage) (*trouble, error) {
	match := func(x refusal.Refusal) bool { return isConnect(x) || isRecentTopic(x) }
	var otherwise *trouble
	keptOut := "It cannot connect"
	if p.SharedClient() != "" {
		keptOut = "Its messages are refused, and it gets no commands,"
	}
	switch {
	case p.State == inventory.Disabled:
		return &trouble{Level: "off", Icon: "ban", Title: "Disabled", Remedy: keptOut + " until it is enabled again."}, nil
	case p.Lock != nil:
		remedy := keptOut + " until the lock ends or is lifted."
		return &trouble{Level: "bad", Icon: "lock", Title: "Locked out: " + p.Lock.Reason, Remedy: remedy}, nil
	case !p.Shows("device:credential"):
		return p.plainTrouble(), nil
	case p.State == inventory.Online:
		match = isRecentTopic
	case p.State == inventory.Offline:
		match, otherwise = isRecentTopic, p.offline()
	default:
		const remedy = "The server refused its last attempt to connect. Your role does not show the reason; ask an owner."
		otherwise = &trouble{Level: "bad", Icon: "shield-x", Title: "Refused", Remedy: remedy}
	}
	last, err := s.lastRefusal(ctx, actor, p.Device, match)
	if last == nil {
		return otherwise, err
	}
	row := p.explain(*last)
	t := &trouble{Level: "bad", Icon: "shield-x", Title: "Refused: " + last.Reason, Remedy: row.Remedy, Refusal: last}
	if !isConnect(*last) {
		t.Level, t.Title, t.Remedy = "wait", "Could not "+last.Action+" to "+last.Topic, sentence(last.Reason)+" "+row.Remedy
	}
	t.Links = slices.Concat(row.Links, []tab{{Words: "Its activity", Address: p.at("activity")}})
	return t, nil
}

// plainTrouble is the diagnosis for a customer, who can do nothing about credentials and topics.
func (p devicePage) plainTrouble() *trouble {
	if p.State == inventory.Online {
		return nil
	}
	t := &trouble{Level: "wait", Icon: "wifi-off", Title: "Not connected"}
	t.Remedy = "Check its power and its network. If that does not help, contact " + p.Org.Name + "."
	return t
}

// offline explains the state of a device that nobody has refused.
func (p devicePage) offline() *trouble {
	t := &trouble{Level: "wait", Icon: "wifi-off", Title: "Offline"}
	gatewayType, gatewayID, attached := strings.Cut(p.Gateway, ":")
	switch last := p.Connection; {
	case attached && last.Client == "":
		t.Title = "Offline, as is its gateway"
		t.Remedy = "It is online whenever " + gatewayID + " is connected."
		if p.MayForAll("device:read") {
			t.Links = []tab{{Words: "Go to " + gatewayID, Address: pageOf("/devices/one", p.Org.ID, "type", gatewayType, "id", gatewayID)}}
		}
		return t
	case last.Client == "" && !p.LastSeen.IsZero():
		t.Level, t.Title = "off", "Has no MQTT connection"
		t.Remedy = "It reports through an application or asks for updates over HTTPS, so it counts as offline."
		return t
	case last.Client == "":
		t.Level, t.Title = "off", "Never connected"
		t.Remedy = "If it is trying, check its network, the server's address and port, its client identifier, and that it trusts the server's certificate."
		t.Links = p.connectLink()
		if p.Offers(refusalsPath) {
			t.Links = append(t.Links, tab{Words: "Refused clients, also with other names", Address: pageOf(refusalsPath, p.Org.ID)})
		}
		return t
	case last.Cause == presence.ByNetwork:
		t.Title += ": the connection was lost"
		t.Remedy = "Check its power and its network."
	case last.Cause == presence.ByServer:
		t.Title += ": the server ended the connection"
		t.Remedy = "It has not come back since. Check that it reconnects by itself."
	default:
		t.Title += ": it ended the connection itself"
		t.Remedy = "It may be asleep or switched off."
	}
	if reason := p.Connection.Reason; reason != "" {
		t.Remedy = sentence(reason) + " " + t.Remedy
	}
	t.Links = []tab{{Words: "Its activity", Address: p.at("activity")}}
	return t
}

// Connects reports whether the page Connect has instructions for this device.
func (p devicePage) Connects() bool {
	return p.Class == records.ClassDevice && p.Gateway == "" && p.UsesStandard(p.Type) && p.Offers("/connect")
}

func (p devicePage) connectLink() []tab {
	if !p.Connects() {
		return nil
	}
	return []tab{{Words: "Connection settings", Address: pageOf("/connect", p.Org.ID, "type", p.Type, "id", p.ID)}}
}

// Fix returns the change that would end the trouble, if the person may make it.
func (p devicePage) Fix() []confirm {
	var action string
	switch t := p.Trouble; {
	case p.Disabled:
		action = "enable"
	case p.Lock != nil:
		action = "unlock"
	case t.Refusal != nil && t.Refusal.Class == string(refusals.RefusedCredential):
		action = "rotate"
	}
	return slices.DeleteFunc(p.Changes(), func(c confirm) bool { return c.Action != "/devices/one/"+action })
}
