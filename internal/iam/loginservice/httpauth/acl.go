package httpauth

import (
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/iam/profile"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
)

// Limits on the acl of an answer. It stays in memory with the connection, and is stored with a will.
const (
	maxACLTopics = 100
	maxACLBytes  = 8 << 10
)

// An ACL is a client's own rules in KeepMQ's order: the last match decides.
type ACL []Entry

// An Entry allows or denies the topics of a filter, which may have %u and %c. Its JSON is stored with wills.
type Entry struct {
	Filter    string `json:"f"`
	Publish   bool   `json:"p,omitempty"`
	Subscribe bool   `json:"s,omitempty"`
	Deny      bool   `json:"d,omitempty"`
	Exact     bool   `json:"e,omitempty"` // it denies only a subscription to Filter itself
}

// Rules returns the entries as the rules of a user. EMQX checks only subscriptions, so the right to subscribe
// includes the right to receive.
func (acl ACL) Rules() []records.Rule {
	rules := []records.Rule{}
	for _, e := range acl {
		if e.Exact {
			rules = append(rules, records.Rule{Action: auth.SubscribeExactly, Filter: e.Filter, Deny: true})
			continue
		}
		add := func(action auth.Action) {
			rules = append(rules, records.Rule{Action: action.String(), Filter: e.Filter, Deny: e.Deny})
		}
		if e.Publish {
			add(auth.Publish)
		}
		if e.Subscribe {
			add(auth.Subscribe)
			add(auth.Receive)
		}
	}
	return rules
}

// UsesClientID reports whether the rights depend on the client id.
func (acl ACL) UsesClientID() bool {
	return slices.ContainsFunc(acl, func(e Entry) bool { return strings.Contains(e.Filter, "%c") })
}

// Encode returns a text without commas, for DecodeRules.
func (acl ACL) Encode() string {
	text, _ := json.Marshal(acl) // strings and booleans cannot fail
	return base64.RawURLEncoding.EncodeToString(text)
}

// DecodeRules returns the rules of an encoded ACL.
func DecodeRules(encoded string) ([]auth.Rule, error) {
	text, err := base64.RawURLEncoding.DecodeString(encoded)
	if err != nil {
		return nil, fmt.Errorf("decode acl: %w", err)
	}
	var acl ACL
	if err := json.Unmarshal(text, &acl); err != nil {
		return nil, fmt.Errorf("decode acl: %w", err)
	}
	var rules []auth.Rule
	for i, rule := range acl.Rules() {
		parsed, err := rule.Parse(i + 1)
		if err != nil {
			return nil, err
		}
		rules = append(rules, parsed)
	}
	return rules, nil
}

// An aclReader translates EMQX's entries, of which the first match decides.
//
// Some entries cannot be expressed in our rules. The result must then allow less, and never more. So an entry that allows is
// left out. An entry that denies loses its condition; if its topic cannot be expressed either, the whole answer is refused.
type aclReader struct {
	attributes map[string]any // the answer's client_attrs

	acl           ACL // in EMQX's order
	notes         []string
	topics, bytes int
}

// readACL translates the field acl of an answer, which may be absent.
func readACL(value any, attributes map[string]any) (ACL, []string, error) {
	var entries []any
	switch v := value.(type) {
	case nil:
	case []any:
		entries = v
	case map[string]any:
		entries = entriesOfObject(v)
	default:
		return nil, nil, errors.New("the answer's acl must be a list of entries, or an object with pub, sub and all")
	}
	r := aclReader{attributes: attributes}
	for i, entry := range entries {
		fields, _ := entry.(map[string]any)
		if err := r.readEntry(i+1, fields); err != nil {
			return nil, nil, fmt.Errorf("entry %d of the answer's acl: %w", i+1, err)
		}
	}
	slices.Reverse(r.acl)
	return r.acl, slices.Compact(r.notes), nil
}

// entriesOfObject rewrites the older form, which lists what is allowed and denies the rest.
func entriesOfObject(lists map[string]any) []any {
	var entries []any
	for _, action := range []string{"pub", "sub", "all"} {
		if lists[action] != nil {
			entries = append(entries, map[string]any{"permission": "allow", "action": action, "topics": lists[action]})
		}
	}
	return append(entries, map[string]any{"permission": "deny", "action": "all", "topics": []any{"#", "$SYS/#", "$aws/#"}})
}

func (r *aclReader) readEntry(n int, fields map[string]any) error {
	e := Entry{Deny: fields["permission"] == "deny"}
	if !e.Deny && fields["permission"] != "allow" {
		return errors.New(`permission must be "allow" or "deny"`)
	}
	switch fields["action"] {
	case "publish", "pub":
		e.Publish = true
	case "subscribe", "sub":
		e.Subscribe = true
	case "all":
		e.Publish, e.Subscribe = true, true
	default:
		return errors.New(`action must be "publish", "subscribe" or "all"`)
	}
	topics, isList := fields["topics"].([]any)
	if fields["topic"] != nil || !isList {
		topics = []any{fields["topic"]}
	}
	condition := conditionOf(fields, e)
	for _, value := range topics {
		text, isText := value.(string)
		if !isText {
			return errors.New("topic must be a string, or topics a list of strings")
		}
		if err := r.readTopic(n, e, text, condition); err != nil {
			return err
		}
		r.topics++
		if r.topics > maxACLTopics || r.bytes > maxACLBytes {
			return fmt.Errorf("an acl may have %d topics of %d bytes together; use wildcards", maxACLTopics, maxACLBytes)
		}
	}
	return nil
}

// conditionOf returns the name of a field that limits an entry to some messages or clients, or "".
func conditionOf(fields map[string]any, e Entry) string {
	if qos := fields["qos"]; qos != nil {
		levels := strings.FieldsFunc(fmt.Sprint(qos), func(c rune) bool { return strings.ContainsRune("[], ", c) })
		slices.Sort(levels)
		if !slices.Equal(levels, []string{"0", "1", "2"}) {
			return "qos"
		}
	}
	if retain := fields["retain"]; e.Publish && retain != nil && retain != "all" {
		return "retain"
	}
	for _, name := range []string{"clientid_re", "username_re", "ipaddr", "zone", "zone_re", "listener", "listener_re"} {
		if fields[name] != nil {
			return name
		}
	}
	return ""
}

// readTopic adds e for one topic of entry n.
func (r *aclReader) readTopic(n int, e Entry, text, condition string) error {
	text, literal := strings.CutPrefix(text, "eq ")
	if literal && strings.ContainsAny(text, "+#") {
		e.Publish = false // no topic name equals it
		if !e.Subscribe {
			return nil
		}
		e.Exact = e.Deny
	}
	filter, err := r.filterOf(text, literal)
	switch {
	case err != nil && e.Deny:
		return err
	case err != nil:
		r.notes = append(r.notes, fmt.Sprintf("acl entry %d is left out: %v", n, err))
		return nil
	case condition != "" && !e.Deny:
		r.notes = append(r.notes, fmt.Sprintf("acl entry %d is left out, because rules cannot depend on %s", n, condition))
		return nil
	case condition != "":
		r.notes = append(r.notes, fmt.Sprintf("acl entry %d denies all that its topic matches, because rules cannot depend on %s", n, condition))
	}
	e.Filter = filter
	r.acl = append(r.acl, e)
	r.bytes += len(filter)
	return nil
}

// filterOf turns EMQX's placeholders in a topic into ours, unless it is literal.
func (r *aclReader) filterOf(text string, literal bool) (string, error) {
	if strings.Contains(text, "%u") || strings.Contains(text, "%c") || strings.Contains(text, "%$") {
		return "", errors.New("its topic has a % that KeepMQ would take for a placeholder")
	}
	usable := true
	if !literal {
		text = placeholder.ReplaceAllStringFunc(text, func(name string) string {
			value := r.valueOf(name)
			usable = usable && value != ""
			return value
		})
	}
	if !usable {
		return "", errors.New("its topic has a placeholder without a usable value")
	}
	if _, err := topic.ParseFilter(text); err != nil || len(text) > records.MaxFilter {
		return "", fmt.Errorf("its topic must be a topic filter of at most %d bytes", records.MaxFilter)
	}
	return text, nil
}

// valueOf returns the replacement of a placeholder in a topic, or "" if there is no safe one.
func (r *aclReader) valueOf(name string) string {
	switch name {
	case "${username}":
		return "%u"
	case "${clientid}":
		return "%c"
	}
	attribute, isAttribute := strings.CutPrefix(strings.TrimSuffix(name, "}"), "${client_attrs.")
	value, _ := r.attributes[attribute].(string)
	if !isAttribute || !profile.Harmless(value) || len(value) > records.MaxFilter {
		return ""
	}
	return value
}
