package forwarding

import (
	"context"
	"encoding/json"
	"fmt"
	"iter"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/safehttp"
	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/device/jsonata"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/integration/route/httpsend"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/notify/webhook"
)

// An Action is a request that is made when a rule tells that its condition holds.
type Action struct {
	Item
	Enabled  bool      `json:"enabled"`
	Triggers []Trigger `json:"triggers,omitempty"`

	Request Request `json:"-"`
}

// A Request is what an action sends. {{name}} in the path of its address, its headers and
// its body stands for a variable of the trigger.
type Request struct {
	URL         string   `json:"url"`
	Method      string   `json:"method"`
	ContentType string   `json:"contentType"`
	Username    string   `json:"username,omitempty"`
	Password    string   `json:"password,omitempty"`
	Headers     []Header `json:"headers,omitempty"`
	Body        string   `json:"body,omitempty"` // "": what the rule tells
}

// String implements fmt.Stringer: it is not written anywhere.
func (Request) String() string { return "[secret]" }

// A Header is one of a Request.
type Header struct {
	Name  string `json:"name"`
	Value string `json:"value"`
}

// A Trigger says which rules an action follows, and for which devices and things. "*" is
// any.
type Trigger struct {
	Item
	Enabled   bool              `json:"enabled"`
	Interface string            `json:"logicalInterfaceId"`
	Rule      string            `json:"ruleId"`
	Kind      string            `json:"type"` // "device", "thing" or "*"
	Type      string            `json:"typeId"`
	Instance  string            `json:"instanceId"`
	Variables map[string]string `json:"variableMappings"` // expressions on $event, which is what the rule tells, and on $state
}

func (a *Action) reset()          { *a = Action{} }
func (a *Action) kind() string    { return anAction }
func (a *Action) parent() string  { return "" }
func (a *Action) address() string { return a.Request.URL }
func (a *Action) secrets() any    { return &a.Request }
func (a *Action) enabled() bool {
	return a.Enabled && slices.ContainsFunc(a.Triggers, func(t Trigger) bool { return t.Enabled })
}

func (a *Action) detail() map[string]any {
	u, _ := url.Parse(a.Request.URL) // it was checked
	return map[string]any{"name": a.Name, "enabled": a.Enabled, "host": hostOf(u), "triggers": len(a.Triggers)}
}

func hostOf(u *url.URL) string {
	if u == nil {
		return ""
	}
	return u.Host
}

// A variable in a text, raw with three braces.
var variable = regexp.MustCompile(`\{\{\{\s*([A-Za-z0-9_.-]{1,64})\s*\}\}\}|\{\{\s*([A-Za-z0-9_.-]{1,64})\s*\}\}`)

var methods = []string{http.MethodGet, http.MethodPost, http.MethodPut, http.MethodPatch, http.MethodDelete}

func (a *Action) check(s *Service) error {
	if err := a.checkItem(); err != nil {
		return err
	}
	r := &a.Request
	if r.Method == "" {
		r.Method = http.MethodPost
	}
	if r.ContentType == "" {
		r.ContentType = "application/json"
	}
	if !slices.Contains(methods, r.Method) {
		return errs.E(errs.Invalid, "the method must be one of %s", strings.Join(methods, ", "))
	}
	// Who is asked never depends on what a device says.
	if err := s.CheckURL(variable.ReplaceAllString(r.URL, "x")); err != nil {
		return err
	}
	if host, _, _ := strings.Cut(strings.TrimPrefix(r.URL, "https://"), "/"); strings.Contains(host, "{") {
		return errs.E(errs.Invalid, "the target's host must not have variables; its path can")
	}
	if len(r.Headers) > maxWithin {
		return errs.E(errs.Exhausted, "a request can have %d headers", maxWithin)
	}
	for _, h := range append([]Header{{"Content-Type", r.ContentType}}, r.Headers...) {
		name := variable.ReplaceAllString(h.Name, "x")
		if name == "" || strings.ContainsFunc(name, func(c rune) bool { return c <= ' ' || c > '~' || strings.ContainsRune(`()<>@,;:\"/[]?={}`, c) }) || !safetext.IsMultiline(h.Value, 2000) || strings.ContainsAny(h.Value, "\n") {
			return errs.E(errs.Invalid, "a header must have a name of letters, digits and -, and a value without control characters")
		}
	}
	if len(a.Triggers) > maxWithin {
		return errs.E(errs.Exhausted, "an action can have %d triggers", maxWithin)
	}
	for i := range a.Triggers {
		if err := a.Triggers[i].check(); err != nil {
			return err
		}
	}
	return nil
}

func (t *Trigger) check() error {
	if err := t.checkItem(); err != nil {
		return err
	}
	for _, x := range []struct {
		field string
		value *string
	}{{"logicalInterfaceId", &t.Interface}, {"ruleId", &t.Rule}, {"typeId", &t.Type}, {"instanceId", &t.Instance}} {
		if err := anyOr(x.field, x.value); err != nil {
			return err
		}
	}
	if t.Kind == "" {
		t.Kind = "*"
	}
	if t.Kind != "*" && t.Kind != "device" && t.Kind != "thing" {
		return errs.E(errs.Invalid, "the type of a trigger's configuration must be device, thing or *")
	}
	if len(t.Variables) > maxWithin {
		return errs.E(errs.Exhausted, "a trigger can have %d variables", maxWithin)
	}
	for name, x := range t.Variables {
		if _, err := jsonata.Compile(x, "event", "state"); err != nil {
			return errs.Wrap(errs.Invalid, err, fmt.Sprintf("the expression for variable %q is invalid: %v", name[:min(len(name), 100)], err))
		}
	}
	return nil
}

// anyOr checks a name that can be "*", which it is if nothing is said.
func anyOr(field string, value *string) error {
	if *value == "" {
		*value = "*"
	}
	if *value == "*" {
		return nil
	}
	return auth.CheckName(field, *value)
}

// level is a name as it stands in a filter.
func level(name string) string {
	if name == "*" {
		return "+"
	}
	return name
}

func (a *Action) filters() (all []string) {
	for _, t := range a.Triggers {
		if t.Enabled {
			all = append(all, "iot-2/intf/"+level(t.Interface)+"/rule/"+level(t.Rule)+"/evt/trigger")
		}
	}
	return all
}

// told is what a rule tells, as far as triggers look at it.
type told struct {
	Kind      string `json:"type"`
	Type      string `json:"typeId"`
	Instance  string `json:"instanceId"`
	Interface string `json:"logicalInterfaceId"`
	Rule      string `json:"ruleId"`
}

func (t *Trigger) follows(x told) bool {
	is := func(want, got string) bool { return want == "*" || want == got }
	return t.Enabled && is(t.Interface, x.Interface) && is(t.Rule, x.Rule) && is(t.Kind, x.Kind) && is(t.Type, x.Type) && is(t.Instance, x.Instance)
}

// plan yields the requests that messages of rules are to be answered with.
func (a *Action) plan(all []message) iter.Seq2[httpsend.Request, error] {
	return func(yield func(httpsend.Request, error) bool) {
		for _, m := range all {
			var x told
			var event map[string]any
			if json.Unmarshal(m.payload, &x) != nil || json.Unmarshal(m.payload, &event) != nil {
				continue // nobody but the rules tells on these topics
			}
			for i := range a.Triggers {
				if !a.Triggers[i].follows(x) {
					continue
				}
				r, err := a.request(&a.Triggers[i], event, m)
				if !yield(httpsend.Request{Request: r, Parts: []httpsend.Part{{ID: m.id}}}, err) {
					return
				}
			}
		}
	}
}

// request returns what is sent for one message and trigger.
func (a *Action) request(t *Trigger, event map[string]any, m message) (safehttp.Request, error) {
	state, _ := event["state"].(map[string]any)
	values, b := map[string]any{}, jsonata.NewBudget()
	for name, text := range t.Variables {
		x, err := jsonata.Compile(text, "event", "state")
		if err != nil {
			return safehttp.Request{}, fmt.Errorf("variable %q: %w", name, err)
		}
		v, err := x.Eval(b, map[string]any{"event": event, "state": state["state"]})
		if err != nil {
			return safehttp.Request{}, fmt.Errorf("variable %q: %w", name, err)
		}
		if v != any(jsonata.Nothing{}) {
			values[name] = v
		}
	}
	r, f := a.Request, &filler{values: values}
	out := safehttp.Request{Method: r.Method, URL: f.fill(r.URL, inURL), Header: http.Header{}, Body: m.payload}
	inLine := func(s string) string {
		return strings.Map(func(c rune) rune {
			if c < ' ' || c == 0x7f {
				return -1
			}
			return c
		}, s)
	}
	for _, h := range r.Headers {
		out.Header.Set(f.fill(h.Name, inLine), f.fill(h.Value, inLine))
	}
	out.Header.Set("Content-Type", r.ContentType)
	if r.Username != "" || r.Password != "" {
		out.Header.Set("Authorization", httpsend.Basic(r.Username, r.Password))
	}
	out.Header.Set("Keepmq-Message", m.id+"-"+t.ID)
	if r.Body != "" {
		escape := func(s string) string { return s }
		if strings.Contains(r.ContentType, "json") {
			escape = func(s string) string { // what a device says does not end a string
				b, _ := json.Marshal(s) // strings always marshal
				return string(b[1 : len(b)-1])
			}
		}
		out.Body = []byte(f.fill(r.Body, escape))
	}
	if f.filled > maxFilled {
		return safehttp.Request{}, fmt.Errorf("the variables add more than %d MiB to the request; use smaller values, or use them less often", maxFilled>>20)
	}
	return out, nil
}

// inURL escapes all that could mean something in a path or a query.
func inURL(s string) string { return strings.ReplaceAll(url.QueryEscape(s), "+", "%20") }

// maxFilled is how many bytes variables may add to one request.
const maxFilled = 1 << 20

// A filler puts the values of variables into the texts of one request.
type filler struct {
	values map[string]any
	filled int // bytes; beyond maxFilled it adds no more, and the request must not be sent
}

// fill returns a text with its variables replaced. Texts are escaped, unless the variable
// has three braces.
func (f *filler) fill(text string, escape func(string) string) string {
	return variable.ReplaceAllStringFunc(text, func(x string) string {
		v, ok := f.values[strings.Trim(x, "{} \t")]
		if !ok || v == nil || f.filled > maxFilled {
			return ""
		}
		s, isText := v.(string)
		if !isText {
			b, err := json.Marshal(v)
			if err != nil {
				return ""
			}
			s = string(b)
		}
		unescaped := len(s)
		if isText && !strings.HasPrefix(x, "{{{") {
			s = escape(s)
		}
		f.filled += max(len(s), unescaped)
		return s
	})
}

// CreateAction makes an action.
func (s *Service) CreateAction(ctx context.Context, a iam.Actor, org auth.OrgID, x Action) (Action, error) {
	err := s.create(ctx, a, org, &x)
	return x, err
}

// UpdateAction changes an action as change says.
func (s *Service) UpdateAction(ctx context.Context, a iam.Actor, org auth.OrgID, id string, change func(*Action) error) (x Action, err error) {
	err = s.update(ctx, a, org, id, &x, func() error { return change(&x) })
	return x, err
}

// DeleteAction deletes an action, with its triggers.
func (s *Service) DeleteAction(ctx context.Context, a iam.Actor, org auth.OrgID, id string) error {
	return s.remove(ctx, a, org, id, new(Action))
}

// Actions returns the actions of an organisation by id.
func (s *Service) Actions(ctx context.Context, a iam.Actor, org auth.OrgID) ([]*Action, error) {
	all, err := list(ctx, s, a, org, func() *Action { return new(Action) })
	if err != nil {
		return nil, err
	}
	s.hideURLs(ctx, a, org, all...)
	return all, nil
}

// hideURLs shows only the hosts of actions to somebody who may not change them. Others get the
// whole URL, because Watson's SDKs change an action by sending back what they have read.
func (s *Service) hideURLs(ctx context.Context, a iam.Actor, org auth.OrgID, all ...*Action) {
	if _, _, err := s.Devices.Reach(ctx, a, org, rbac.BridgeWrite, rbac.WholeOrg); err == nil {
		return
	}
	for _, x := range all {
		x.Request.URL = webhook.ShownURL(x.Request.URL)
	}
}

// Action returns one action.
func (s *Service) Action(ctx context.Context, a iam.Actor, org auth.OrgID, id string) (x Action, err error) {
	err = s.see(ctx, a, org, func(ctx context.Context, tx work) error { return read(ctx, tx, id, &x) })
	if err != nil {
		return x, err
	}
	s.hideURLs(ctx, a, org, &x)
	return x, nil
}

// NewTrigger gives t an id, for who adds it to an action.
func (s *Service) NewTrigger(a iam.Actor, t Trigger) Trigger {
	t.ID = newID(s.now())
	t.by(a, s.now())
	return t
}

// ChangedTrigger notes who has changed t.
func (s *Service) ChangedTrigger(a iam.Actor, t *Trigger) { t.by(a, s.now()) }
