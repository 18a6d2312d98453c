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
	Kind   string // "device", "provider", "announce" or "leave"
	ID     string // of a device or provider; of an announcement, the topic of its device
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
	case "announce":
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

// CheckHomeDevice checks that the metadata of a device are of one of name's own.
func CheckHomeDevice(payload []byte, name string) error {
	d, err := ParseHomeDevice(payload)
	if err == nil && !below(d.Root, name) {
		err = errs.E(errs.Denied, `the "root" of a device must begin with the name of its provider and a slash`)
	}
	return err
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

// CheckAnnounce checks that what is announced is name's own, as is announced itself,
// and returns it. A leave ID may be any word, but nobody else's topic.
func CheckAnnounce(payload []byte, announced, name string) (Announcement, error) {
	own := func(s string) bool {
		return s == "" || s == name || below(s, name) || s == announced || announced != "" && below(s, announced)
	}
	a, err := ParseAnnouncement(payload, announced)
	if err != nil {
		return a, err
	}
	if !own(a.Topic) {
		return a, errs.E(errs.Denied, `"topic" must be the one that is announced, or begin with the name of the provider and a slash`)
	}
	if strings.Contains(a.LeaveID, "/") && !own(a.LeaveID) {
		return a, errs.E(errs.Denied, `"lastWillID" must have no slash, or begin with the name of the provider and a slash`)
	}
	return a, checkFeatures(payload, own)
}

// checkFeatures checks the topics that the features of an announced device have of
// their own.
func checkFeatures(payload []byte, own func(string) bool) error {
	fields, err := object(payload)
	if err != nil || len(fields["feature"]) == 0 {
		return err
	}
	features, err := object(fields["feature"])
	if err != nil {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(features)) {
		f, err := object(features[name])
		if err != nil {
			return err
		}
		for _, key := range [...]string{"getTopic", "setTopic"} {
			s, err := text(f, key)
			if err != nil {
				return err
			}
			if !own(s) {
				return errs.E(errs.Denied, "%q of a feature must be below the topic of the device, or begin with the name of the provider and a slash", key)
			}
		}
	}
	return nil
}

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
