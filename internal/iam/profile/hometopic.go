package profile

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"maps"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
)

// A HomeTopic is a topic of a home organisation whose messages tell what belongs
// to whom.
type HomeTopic struct {
	Prefix string // of the organisation's topics
	Kind   string // "device", "provider", "announce", "leave" or "current"
	ID     string // of a device or provider; of an announcement, the topic of its device; of a value, what follows "current/"
}

// ParseHomeTopic reads the guarded topic n of org.
func ParseHomeTopic(org auth.OrgID, n topic.Name) (HomeTopic, error) {
	s := n.String()
	if t, ok := homeTopic(s); ok {
		return t, nil
	}
	prefix := string(org) + "/"
	if rest, ok := strings.CutPrefix(s, prefix); ok {
		if t, ok := homeTopic(rest); ok {
			t.Prefix = prefix
			return t, nil
		}
	}
	return HomeTopic{}, errs.E(errs.Denied, "this is not a device or provider topic")
}

func homeTopic(s string) (t HomeTopic, ok bool) {
	t.Kind, t.ID, _ = strings.Cut(s, "/")
	switch t.Kind {
	case "device", "provider":
		return t, t.ID != "" && !strings.Contains(t.ID, "/")
	case "announce", "current":
		return t, true
	case "leave":
		t.ID = ""
		return t, true
	}
	return t, false
}

// A HomeDevice is what the metadata of a device say of its place.
type HomeDevice struct {
	Root       string
	ProviderID string // ""; of the bridge that publishes it
}

// ParseHomeDevice reads the metadata of a device. It refuses what two readers
// may understand differently: a key that comes twice, or in another case.
func ParseHomeDevice(payload []byte) (d HomeDevice, err error) {
	fields, err := object(payload)
	if err != nil {
		return d, err
	}
	if d.Root, err = text(fields, "root"); err != nil {
		return d, err
	}
	if d.ProviderID, err = text(fields, "providerID"); err != nil {
		return d, err
	}
	if _, err := topic.ParseName("current/" + d.Root + "/reachable"); d.Root == "" || err != nil {
		return d, errs.E(errs.Invalid, `the metadata of a device must have a "root" that is part of a topic`)
	}
	return d, nil
}

// CheckHomeDevice checks that the metadata of a device place it within its provider's roots.
func CheckHomeDevice(payload []byte, roots HomeRoots) error {
	d, err := ParseHomeDevice(payload)
	if err == nil && !roots.Cover(d.Root) {
		err = outsideRoots("root", d.Root)
	}
	return err
}

// outsideRoots is the refusal of a topic in metadata that the provider may not use.
func outsideRoots(key, value string) error {
	return errs.E(errs.Denied, `%q is %q, which is neither below the user's name nor allowed by one of its rules; add a rule such as "allow publish %s/#"`,
		key, topic.Clip(value), topic.Clip(value))
}

// An Announcement is what version 0 says of a device.
type Announcement struct {
	Topic   string // of the device
	LeaveID string // "lastWillID": what its bridge says when it leaves; "" if it has none
}

// ParseAnnouncement reads the metadata that are on announce/<announced>.
func ParseAnnouncement(payload []byte, announced string) (a Announcement, err error) {
	fields, err := object(payload)
	if err != nil {
		return a, err
	}
	if a.Topic, err = text(fields, "topic"); err != nil {
		return a, err
	}
	if a.Topic == "" {
		a.Topic = announced
	}
	a.LeaveID, err = text(fields, "lastWillID")
	return a, err
}

// CheckAnnounce checks that what is announced lies within the provider's roots, or below announced,
// which the provider may use. A leave ID may also be any word.
func CheckAnnounce(payload []byte, announced string, roots HomeRoots) (Announcement, error) {
	own := func(s string) bool {
		return s == "" || roots.Cover(s) || announced != "" && HomeRoots{announced}.Cover(s)
	}
	a, err := ParseAnnouncement(payload, announced)
	if err != nil {
		return a, err
	}
	if !own(a.Topic) {
		return a, outsideRoots("topic", a.Topic)
	}
	if strings.Contains(a.LeaveID, "/") && !own(a.LeaveID) {
		return a, outsideRoots("lastWillID", a.LeaveID)
	}
	return a, eachFeatureTopic(payload, func(key, name string) error {
		if !own(name) {
			return outsideRoots(key, name)
		}
		return nil
	})
}

// AnnouncedTopics returns the topics that an announcement claims for its device: the announced
// one, the device's root, and those that its features name.
func AnnouncedTopics(payload []byte, announced string) ([]string, error) {
	a, err := ParseAnnouncement(payload, announced)
	if err != nil {
		return nil, err
	}
	all := []string{announced, a.Topic}
	err = eachFeatureTopic(payload, func(_, name string) error {
		all = append(all, name)
		return nil
	})
	return all, err
}

// AnnouncedOrders returns the setTopic of each feature that has one.
func AnnouncedOrders(payload []byte) (all []string, err error) {
	err = eachFeatureTopic(payload, func(key, name string) error {
		if key == "setTopic" {
			all = append(all, name)
		}
		return nil
	})
	return all, err
}

// eachFeatureTopic visits the topics that the features of an announced device have of
// their own. A null stands for what is absent.
func eachFeatureTopic(payload []byte, visit func(key, name string) error) error {
	fields, err := object(payload)
	if err != nil || isNull(fields["feature"]) {
		return err
	}
	features, err := object(fields["feature"])
	if err != nil {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(features)) {
		if isNull(features[name]) {
			continue
		}
		f, err := object(features[name])
		if err != nil {
			return err
		}
		for _, key := range [...]string{"getTopic", "setTopic"} {
			s, err := text(f, key)
			if err != nil {
				return err
			}
			if s == "" {
				continue
			}
			if err := visit(key, s); err != nil {
				return err
			}
		}
	}
	return nil
}

func isNull(v json.RawMessage) bool { return len(v) == 0 || string(v) == "null" }

// CheckLeave checks what is said to leave, and reports whether it is name's own in any case.
func CheckLeave(payload []byte, name string) (own bool, err error) {
	s := string(payload)
	if s == name || below(s, name) {
		return true, nil
	}
	if _, err := topic.ParseName(s); err != nil {
		return false, errs.E(errs.Denied, "a leave message must hold the topic or the lastWillID of a device")
	}
	return false, nil
}

// below reports whether s is a part of a topic below name.
func below(s, name string) bool {
	rest, ok := strings.CutPrefix(s, name+"/")
	return ok && rest != "" && !strings.ContainsAny(rest, "+#\x00") && utf8.ValidString(rest)
}

// text returns the string in a field, "" if it is not there or null.
func text(fields map[string]json.RawMessage, key string) (string, error) {
	var s string
	if v, ok := fields[key]; ok {
		if err := json.Unmarshal(v, &s); err != nil {
			return "", errs.E(errs.Invalid, "%q must be a string", key)
		}
	}
	return s, nil
}

// object reads a JSON object and nothing after it. No two keys may be the same
// but for their case: there are readers to whom they are.
func object(b []byte) (map[string]json.RawMessage, error) {
	bad := errs.E(errs.Invalid, "the message must be one JSON object in UTF-8, each key once")
	if !utf8.Valid(b) {
		return nil, bad
	}
	d := json.NewDecoder(bytes.NewReader(b))
	if t, err := d.Token(); err != nil || t != json.Delim('{') {
		return nil, bad
	}
	fields, seen := map[string]json.RawMessage{}, map[string]bool{}
	for d.More() {
		t, err := d.Token()
		if err != nil {
			return nil, bad
		}
		key, ok := t.(string)
		folded := fold(key)
		if !ok || seen[folded] || len(seen) >= maxFields {
			return nil, bad
		}
		seen[folded] = true
		var v json.RawMessage
		if err := d.Decode(&v); err != nil {
			return nil, bad
		}
		fields[key] = v
	}
	if t, err := d.Token(); err != nil || t != json.Delim('}') {
		return nil, bad
	}
	if _, err := d.Token(); !errors.Is(err, io.EOF) {
		return nil, bad
	}
	for _, key := range [...]string{"root", "providerID", "feature", "topic", "lastWillID", "getTopic", "setTopic"} {
		if _, exact := fields[key]; !exact && seen[fold(key)] {
			return nil, bad
		}
	}
	return fields, nil
}

// maxFields bounds the keys of one object.
const maxFields = 1000

// fold returns s as readers compare keys that do not care for case.
func fold(s string) string { return strings.ToLower(strings.ToUpper(s)) }
