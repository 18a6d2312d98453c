package console

import (
	"context"
	"slices"
	"strings"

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

// lastRefusal returns the latest refused connection of a device, or nil if the person may see none.
func (s *server) lastRefusal(ctx context.Context, actor iam.Actor, d records.Device) (*refusal.Refusal, error) {
	all, err := s.registry.Verifier.RefusedLately(ctx, actor, d.Org, d.Principal())
	i := slices.IndexFunc(all, func(r refusal.Refusal) bool { return r.Action == "connect" })
	if i < 0 {
		return nil, optional(err)
	}
	return &all[i], nil
}

// diagnose returns what keeps the page's device from being online, or nil.
func (s *server) diagnose(ctx context.Context, actor iam.Actor, p devicePage) (*trouble, error) {
	switch {
	case p.State == inventory.Disabled:
		return &trouble{Level: "off", Icon: "ban", Title: "Disabled", Remedy: "It cannot connect until it is enabled again."}, nil
	case p.Lock != nil:
		const remedy = "It cannot connect until the lock ends or is lifted."
		return &trouble{Level: "bad", Icon: "lock", Title: "Locked out: " + p.Lock.Reason, Remedy: remedy}, nil
	case p.State == inventory.Online:
		return nil, nil
	case p.State == inventory.Offline:
		return p.offline(), nil
	}
	last, err := s.lastRefusal(ctx, actor, p.Device)
	if err != nil {
		return nil, err
	}
	t := &trouble{Level: "bad", Icon: "shield-x", Title: "Refused", Refusal: last}
	if last == nil {
		t.Remedy = "The server refused its last attempt to connect. Your role does not show the reason; ask an owner."
		return t, nil
	}
	t.Title += ": " + last.Reason
	t.Remedy, t.Links = p.remedy(refusals.RefusalClass(last.Class))
	return t, nil
}

// remedy says what to do about a class of refusals, and where.
func (p devicePage) remedy(class refusals.RefusalClass) (string, []tab) {
	ifOffered := func(words, path string) []tab {
		if !p.Offers(path) {
			return nil
		}
		return []tab{{Words: words, Address: pageOf(path, p.Org.ID)}}
	}
	switch class {
	case refusals.RefusedCredential:
		const remedy = "It reaches the server, but is not let in. If its token is lost or has expired, create a new one and put it on the device."
		return remedy, p.connectLink()
	case refusals.RefusedCertificate:
		return "Its certificate is not valid for it. Enrol the device again.", []tab{{Words: "Its certificates", Address: p.at("certificates")}}
	case refusals.RefusedNetwork:
		return "Allow its address in the network rules, or connect it from an allowed network.", ifOffered("Network rules", "/settings/networks")
	case refusals.RefusedPolicy:
		return "Give the device what the connection policy asks for, or relax the policy for its type.", ifOffered("Policies", "/settings/policies")
	case refusals.RefusedDisabled:
		return "It was disabled when it last tried. It can connect once it and its organisation are enabled.", nil
	case refusals.RefusedMalformed:
		return "Check the client identifier, user name and password in the device's settings.", p.connectLink()
	case refusals.RefusedUnchecked:
		return "The server could not check its credentials. The device only needs to try again.", nil
	}
	return "A lock or a rule of the organisation kept it out when it last tried.", []tab{{Words: "Its activity", Address: p.at("activity")}}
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
		t.Level, t.Title = "off", "Reports through an application"
		t.Remedy = "It has no connection of its own, so it counts as offline."
		return t
	case last.Client == "":
		t.Level, t.Title = "off", "Never connected"
		t.Remedy = "If it is trying, check its network, the server's address and port, its client identifier, and that it trusts the server's certificate."
		t.Links = p.connectLink()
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
	return p.Class == records.ClassDevice && p.Gateway == "" && p.Org.Profile == records.ProfileIoT2 && p.Offers("/connect")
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
