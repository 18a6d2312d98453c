package engine

import (
	"cmp"
	"errors"
	"fmt"
	"math/bits"
	"strconv"
	"strings"
	"unicode"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/keyhash"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
)

const (
	// MaxPartitions is how many partitions an organisation may have.
	MaxPartitions = 64
	// DeviceKey is the Layout.Key that divides iot-2 topics by device.
	DeviceKey = "+/type/{key}/id/{key}/#"

	keyLevel    = "{key}"
	maxKeyBytes = 256
)

// ErrLayout says that an organisation's partitions are changing, or are not what the caller assumed.
var ErrLayout = errors.New("the partitions have changed")

// LayoutError returns ErrLayout with a reason for users.
func LayoutError() error {
	return errs.Wrap(errs.Unavailable, ErrLayout, "the organisation is paused while its partitions change; try again")
}

// A Layout says how an organisation's topics are divided. The zero Layout has one partition.
type Layout struct {
	Version uint64 // rises with each change; it is when that began, in Unix milliseconds
	Count   int
	Key     string // a topic filter that ends with #, and in which some levels are {key}
	Paused  bool   // data is still being moved to where this Layout has it

	// Homes is how many partitions, the first ones, are homes of sessions. It is 0 in the layouts of release 2164bd56. In those,
	// every partition is a home, and all sessions of an owner have the same home. Such a Layout cannot grow.
	Homes int `cbor:",omitempty" json:",omitempty"`
	// HomesVersion is the Version that chose the Homes. Connections outlive a change that keeps HomesVersion.
	HomesVersion uint64 `cbor:",omitempty" json:",omitempty"`
	// Next, unless it is 0, announces the Count of the next Version. The added partitions take subscriptions, and have no topics yet.
	Next int `cbor:",omitempty" json:",omitempty"`
}

// MaxGrowth returns the highest Count, or 0, to which l can change with the same Key and keep its homes, and so its connections.
// A step beyond doubling moves the homes, which would otherwise stay in a small share of the partitions.
func (l Layout) MaxGrowth() int {
	if l.Homes == 0 {
		return 0
	}
	return min(2*l.Count, MaxPartitions)
}

// Grown reports whether l has kept the homes of the Layout before it.
func (l Layout) Grown() bool { return l.Homes > 0 && l.HomesVersion != l.Version }

// CheckKey returns why a text cannot be a Layout.Key, or nil.
func CheckKey(key string) error {
	filter := strings.ReplaceAll(key, keyLevel, "+")
	_, err := topic.ParseFilter(filter)
	switch {
	case len(key) > maxKeyBytes:
		return fmt.Errorf("has more than %d bytes", maxKeyBytes)
	case filter == key:
		return errors.New("has no level {key}")
	case strings.HasPrefix(key, "$share/"), strings.HasPrefix(key, "$SYS/"):
		return errors.New("clients cannot publish below $share or $SYS")
	case !strings.HasSuffix(key, "/#"):
		return errors.New("must end with /#")
	case err != nil, strings.ContainsAny(filter, "{}"), strings.ContainsFunc(key, unicode.IsControl):
		return errors.New("each level before /# must be a name, + or {key}")
	}
	return nil
}

// Partitions returns how many there are, including announced ones. That is at least one.
func (l Layout) Partitions() int { return max(l.Count, l.Next, 1) }

// All returns every partition.
func (l Layout) All() PartitionSet { return 1<<l.Partitions() - 1 }

// Check returns a LayoutError unless l is in effect and has that version.
func (l Layout) Check(version uint64) error {
	if l.Paused || l.Version != version {
		return LayoutError()
	}
	return nil
}

// KeyOf returns the levels of a topic that are its key, joined by colons, and whether it has one.
func (l Layout) KeyOf(name string) (string, bool) {
	key, found := l.appendKey(nil, name)
	return string(key), found
}

func (l Layout) appendKey(key []byte, name string) (_ []byte, found bool) {
	more := true
	for want := range strings.SplitSeq(strings.TrimSuffix(l.Key, "/#"), "/") {
		if !more {
			return nil, false
		}
		var level string
		level, name, more = strings.Cut(name, "/")
		switch want {
		case keyLevel:
			if found {
				key = append(key, ':')
			}
			key, found = append(key, level...), true
		case "+", level:
		default:
			return nil, false
		}
	}
	return key, found
}

// Of returns the partition of a topic.
func (l Layout) Of(name string) int {
	if l.Count <= 1 {
		return 0
	}
	var space [128]byte
	key, found := l.appendKey(space[:0], name)
	if !found {
		return 0
	}
	return keyhash.Of(key, l.Count)
}

// Matching returns the partitions that may have a topic which f matches.
func (l Layout) Matching(f topic.Filter) PartitionSet {
	if l.Count <= 1 {
		return Only(0)
	}
	var set PartitionSet
	var key []string
	rest, more, level := f.String(), true, ""
	for want := range strings.SplitSeq(strings.TrimSuffix(l.Key, "/#"), "/") {
		if level != "#" {
			if !more {
				return Only(0)
			}
			level, rest, more = strings.Cut(rest, "/")
		}
		wildcard := level == "+" || level == "#"
		switch {
		case want == keyLevel && wildcard:
			set = 1<<l.Count - 1
		case want == keyLevel:
			key = append(key, level)
		case want == level, want == "+" && level != "#":
		case wildcard:
			set |= Only(0) // it matches topics without a key too
		default:
			return Only(0)
		}
	}
	return set | Only(keyhash.Of(strings.Join(key, ":"), l.Count))
}

// Subscribed returns the partitions that need a subscription to f: those that match it now, or will under the announced Count.
func (l Layout) Subscribed(f topic.Filter) PartitionSet {
	if l.Next == 0 {
		return l.Matching(f)
	}
	next := Layout{Count: l.Next, Key: l.Key}
	return l.Matching(f) | next.Matching(f)
}

// Home returns the partition that decides about a session. It follows from a device's name, and otherwise from the
// client identifier, because a whole fleet may share one user. Either is often the key of the client's topics too.
func (l Layout) Home(id SessionID) int {
	kind := id.Owner.Kind
	if l.Homes == 0 || kind == auth.Device || kind == auth.Gateway || kind == auth.System {
		return l.OfOwner(id.Owner)
	}
	return keyhash.Of(id.Client, l.Homes)
}

// OfOwner returns the partition of an owner's name. That partition counts the owner's connections.
func (l Layout) OfOwner(owner auth.Principal) int {
	name := owner.ID
	if (owner.Kind == auth.Device || owner.Kind == auth.Gateway) && strings.Count(l.Key, keyLevel) == 1 {
		_, name = owner.TypeAndID()
	}
	return keyhash.Of(name, cmp.Or(l.Homes, l.Partitions()))
}

// A PartitionSet has one bit for each partition.
type PartitionSet uint64

// Only returns the set of one partition.
func Only(partition int) PartitionSet { return 1 << partition }

// Has reports whether a partition is in the set.
func (s PartitionSet) Has(partition int) bool { return s&Only(partition) != 0 }

// First returns the lowest partition of a set that is not empty.
func (s PartitionSet) First() int { return bits.TrailingZeros64(uint64(s)) }

// Each yields the partitions in rising order.
func (s PartitionSet) Each(yield func(int) bool) {
	for s != 0 && yield(s.First()) {
		s &= s - 1
	}
}

// A PartitionID names one partition of an organisation in a Store. Keys on disk and requests on links contain it unchanged.
// For partition 0 it is the organisation's id, and otherwise that id, a tilde and the number.
type PartitionID string

// PartitionOf returns the id of an organisation's partition.
func PartitionOf(org auth.OrgID, partition int) PartitionID {
	if partition == 0 {
		return PartitionID(org)
	}
	return PartitionID(string(org) + "~" + strconv.Itoa(partition))
}

// Split is the opposite of PartitionOf.
func (id PartitionID) Split() (org auth.OrgID, partition int) {
	name, number, found := strings.Cut(string(id), "~")
	if !found {
		return auth.OrgID(id), 0
	}
	partition, err := strconv.Atoi(number)
	if err != nil || partition < 1 || partition >= MaxPartitions {
		return auth.OrgID(id), 0
	}
	return auth.OrgID(name), partition
}

// PartitionID returns where this part of a session is stored.
func (id SessionID) PartitionID() PartitionID { return PartitionOf(id.Owner.Org, int(id.Partition)) }

// In returns the name of the session's part in a partition.
func (id SessionID) In(partition int) SessionID {
	id.Partition = uint8(partition)
	return id
}

// PartitionID returns where a message of a sender without a session goes.
func (m *Message) PartitionID() PartitionID { return PartitionOf(m.Org, int(m.Partition)) }
