package auth

import (
	"slices"

	"github.com/keepmq/keepmq/internal/base/nameset"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
)

// A Reception is the part of a grant that decides which messages its client may receive. It is plain
// data, so that it can be sent to the message store. The zero Reception allows nothing.
type Reception struct {
	Rules     []Rule        `cbor:",omitempty"`
	PerDevice []DeviceRules `cbor:",omitempty"`
	AWS       *AWS          `cbor:",omitempty"`
}

// Reception returns the grant's rights to receive.
func (g *Grant) Reception() *Reception {
	return &Reception{Rules: g.ordinaryRules(Receive), PerDevice: g.perDevice, AWS: g.aws}
}

// Grant returns a grant with the same rights to receive as r. It must not be used for anything else.
func (r *Reception) Grant() *Grant {
	rules := slices.DeleteFunc(slices.Clone(r.Rules), func(rule Rule) bool { return rule.Action != Receive })
	return NewGrant(Spec{Rules: rules, PerDevice: r.PerDevice, AWS: r.AWS})
}

// Same reports whether two Receptions, which may be nil, are known to allow the same. It is quick for sets
// of any size, because it only recognises copies of one set.
func (r *Reception) Same(other *Reception) bool {
	if r == nil || other == nil {
		return r == other
	}
	sameAWS := (r.AWS == nil) == (other.AWS == nil) && (r.AWS == nil || r.AWS.Backend == other.AWS.Backend)
	return sameAWS && slices.Equal(r.Rules, other.Rules) && slices.EqualFunc(r.PerDevice, other.PerDevice, sameDeviceRules)
}

func sameDeviceRules(a, b DeviceRules) bool {
	return slices.Equal(a.Rules, b.Rules) && slices.EqualFunc(a.Devices, b.Devices, nameset.Set.Same)
}

// Takes reports whether the client may be sent the message of a sender on a topic.
func (g *Grant) Takes(from Principal, n topic.Name) bool {
	return !g.SkipsSender(from) && g.Receives(n)
}

// TakesAll reports whether Takes holds for every message that f matches. False means that it is not certain.
func (g *Grant) TakesAll(f topic.Filter) bool {
	shadows := Principal{Kind: System, ID: ShadowService}
	if g.aws != nil && g.SkipsSender(shadows) && overlapsAny(f, ShadowAnswers) {
		return false
	}
	return g.ReceivesAll(f)
}
