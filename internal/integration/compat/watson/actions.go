package watson

import (
	"context"
	"slices"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/integration/compat"
	"github.com/keepmq/keepmq/internal/integration/forwarding"
)

// actionRoutes are those of what is done when rules tell something.
func (s *server) actionRoutes() []compat.Route {
	const (
		all      = "/actions"
		one      = all + "/{id}"
		triggers = one + "/triggers"
		trigger  = triggers + "/{trigger}"
	)
	return []compat.Route{
		{Method: "GET", Path: all, Needs: rbac.BridgeRead, Status: 200, Do: s.listActions},
		{Method: "POST", Path: all, Needs: rbac.BridgeWrite, Status: 201, Do: withBody(s.createAction)},
		{Method: "GET", Path: one, Needs: rbac.BridgeRead, Status: 200, Do: s.getAction},
		{Method: "PUT", Path: one, Needs: rbac.BridgeWrite, Status: 200, Do: withBody(s.updateAction)},
		{Method: "DELETE", Path: one, Needs: rbac.BridgeWrite, Status: 204, Do: doByID("id", s.Outlet.DeleteAction)},
		{Method: "GET", Path: triggers, Needs: rbac.BridgeRead, Status: 200, Do: s.listTriggers},
		{Method: "POST", Path: triggers, Needs: rbac.BridgeWrite, Status: 201, Do: withBody(s.createTrigger)},
		{Method: "GET", Path: trigger, Needs: rbac.BridgeRead, Status: 200, Do: s.getTrigger},
		{Method: "PUT", Path: trigger, Needs: rbac.BridgeWrite, Status: 200, Do: withBody(s.updateTrigger)},
		{Method: "DELETE", Path: trigger, Needs: rbac.BridgeWrite, Status: 204, Do: s.deleteTrigger},
	}
}

// outletItem is what actions, triggers, connectors and the like have in common.
type outletItem struct {
	ID          string    `json:"id"`
	Name        string    `json:"name"`
	Description string    `json:"description"`
	Created     time.Time `json:"created"`
	CreatedBy   string    `json:"createdBy"`
	Updated     time.Time `json:"updated"`
	UpdatedBy   string    `json:"updatedBy"`
}

func outletItemOf(i forwarding.Item) outletItem {
	return outletItem{i.ID, i.Name, i.Description, utc(i.Created), i.CreatedBy, utc(i.Updated), i.UpdatedBy}
}

// An itemNames is what each of them can be called.
type itemNames struct {
	Name        *string `json:"name"`
	Description *string `json:"description"`
}

func (x itemNames) apply(i *forwarding.Item) {
	set(&i.Name, x.Name)
	set(&i.Description, x.Description)
}

// deliveries say how what is brought elsewhere arrives.
type deliveries struct {
	Sent   uint64     `json:"sent"`
	Lost   uint64     `json:"lost"`
	Error  string     `json:"lastError,omitempty"`
	Failed *time.Time `json:"lastErrorTime,omitempty"`
	Loss   string     `json:"lastLoss,omitempty"`
}

func (s *server) deliveries(ctx context.Context, c *compat.Call, id string) deliveries {
	x := s.Outlet.State(ctx, c.Org, id)
	out := deliveries{Sent: x.Sent, Lost: x.Lost, Error: x.Error, Loss: x.Loss}
	if !x.Failed.IsZero() {
		at := utc(x.Failed)
		out.Failed = &at
	}
	return out
}

// A webRequest is how an action asks. The password is not told, nor what headers have.
type webRequest struct {
	URL         *string         `json:"targetUrl,omitempty"`
	Method      *string         `json:"method,omitempty"`
	ContentType *string         `json:"contentType,omitempty"`
	Username    *string         `json:"username,omitempty"`
	Password    *string         `json:"password,omitempty"`
	Headers     []requestHeader `json:"headers,omitempty"`
	Body        *string         `json:"body,omitempty"`
}

type requestHeader struct {
	Name  string  `json:"name"`
	Value *string `json:"value,omitempty"` // absent: as it was
}

func (x *webRequest) apply(r *forwarding.Request) {
	if x == nil {
		return
	}
	set(&r.URL, x.URL)
	set(&r.Method, x.Method)
	set(&r.ContentType, x.ContentType)
	set(&r.Username, x.Username)
	set(&r.Password, x.Password)
	set(&r.Body, x.Body)
	if x.Headers == nil {
		return
	}
	before := r.Headers
	r.Headers = nil
	for _, h := range x.Headers {
		now := forwarding.Header{Name: h.Name}
		if i := slices.IndexFunc(before, func(b forwarding.Header) bool { return b.Name == h.Name }); i >= 0 {
			now = before[i]
		}
		set(&now.Value, h.Value)
		r.Headers = append(r.Headers, now)
	}
}

type action struct {
	outletItem
	Type       string            `json:"type"`
	Enabled    bool              `json:"enabled"`
	Webhook    webRequest        `json:"configuration"`
	Disabled   bool              `json:"adminDisabled"`
	Refs       map[string]string `json:"refs"`
	Deliveries deliveries        `json:"deliveries"`
}

func (s *server) actionOf(ctx context.Context, c *compat.Call, a *forwarding.Action) action {
	r := a.Request
	out := action{outletItem: outletItemOf(a.Item), Type: "webhook", Enabled: a.Enabled, Refs: map[string]string{"triggers": base + "/actions/" + a.ID + "/triggers"}, Deliveries: s.deliveries(ctx, c, a.ID)}
	out.Webhook = webRequest{URL: &r.URL, Method: &r.Method, ContentType: &r.ContentType}
	if r.Username != "" {
		out.Webhook.Username = &r.Username
	}
	if r.Body != "" {
		out.Webhook.Body = &r.Body
	}
	for _, h := range r.Headers {
		out.Webhook.Headers = append(out.Webhook.Headers, requestHeader{Name: h.Name})
	}
	return out
}

type actionChange struct {
	itemNames
	Type    *string     `json:"type"`
	Enabled *bool       `json:"enabled"`
	Webhook *webRequest `json:"configuration"`
}

func (x actionChange) apply(a *forwarding.Action) error {
	if x.Type != nil && *x.Type != "webhook" {
		return errs.E(errs.Invalid, "the type must be webhook")
	}
	x.itemNames.apply(&a.Item)
	if x.Enabled != nil {
		a.Enabled = *x.Enabled
	}
	x.Webhook.apply(&a.Request)
	return nil
}

func (s *server) listActions(ctx context.Context, c *compat.Call) (any, error) {
	p, err := pageOf(c, []string{"id"}, "name", "type", "enabled", "triggerLIId", "triggerRuleId", "triggerTypeId", "triggerInstanceId")
	if err != nil {
		return nil, err
	}
	all, err := s.Outlet.Actions(ctx, c.Actor, c.Org)
	if err != nil {
		return nil, err
	}
	all = slices.DeleteFunc(all, func(a *forwarding.Action) bool {
		if !chosen(c, "name", a.Name) || !chosen(c, "type", "webhook") || !chosenBool(c, "enabled", a.Enabled) {
			return true
		}
		if c.Query("triggerLIId")+c.Query("triggerRuleId")+c.Query("triggerTypeId")+c.Query("triggerInstanceId") == "" {
			return false
		}
		return !slices.ContainsFunc(a.Triggers, func(t forwarding.Trigger) bool {
			return chosen(c, "triggerLIId", t.Interface) && chosen(c, "triggerRuleId", t.Rule) && chosen(c, "triggerTypeId", t.Type) && chosen(c, "triggerInstanceId", t.Instance)
		})
	})
	return sortedPage(c, p, all, func(a *forwarding.Action) action { return s.actionOf(ctx, c, a) }, nil)
}

// chosen reports whether a filter of a request lets a value through.
func chosen(c *compat.Call, filter, value string) bool {
	return c.Query(filter) == "" || c.Query(filter) == value
}

func chosenBool(c *compat.Call, filter string, value bool) bool {
	return c.Query(filter) == "" || (c.Query(filter) == "true") == value
}

func (s *server) createAction(ctx context.Context, c *compat.Call, in actionChange) (any, error) {
	a := forwarding.Action{Enabled: true}
	if err := in.apply(&a); err != nil {
		return nil, err
	}
	a, err := s.Outlet.CreateAction(ctx, c.Actor, c.Org, a)
	if err != nil {
		return nil, err
	}
	return s.actionOf(ctx, c, &a), nil
}

func (s *server) getAction(ctx context.Context, c *compat.Call) (any, error) {
	a, err := s.Outlet.Action(ctx, c.Actor, c.Org, c.Path("id"))
	if err != nil {
		return nil, err
	}
	return s.actionOf(ctx, c, &a), nil
}

func (s *server) updateAction(ctx context.Context, c *compat.Call, in actionChange) (any, error) {
	a, err := s.Outlet.UpdateAction(ctx, c.Actor, c.Org, c.Path("id"), in.apply)
	if err != nil {
		return nil, err
	}
	return s.actionOf(ctx, c, &a), nil
}

// ruleTrigger is what a trigger follows.
type ruleTrigger struct {
	Rule      string `json:"ruleId"`
	Interface string `json:"logicalInterfaceId"`
	Kind      string `json:"type"`
	Type      string `json:"typeId"`
	Instance  string `json:"instanceId"`
}

type trigger struct {
	outletItem
	Type      string            `json:"type"`
	Enabled   bool              `json:"enabled"`
	Rule      ruleTrigger       `json:"configuration"`
	Variables map[string]string `json:"variableMappings"`
}

func triggerOf(t forwarding.Trigger) trigger {
	out := trigger{outletItemOf(t.Item), "rule", t.Enabled, ruleTrigger{t.Rule, t.Interface, t.Kind, t.Type, t.Instance}, t.Variables}
	if out.Variables == nil {
		out.Variables = map[string]string{}
	}
	return out
}

type triggerChange struct {
	itemNames
	Type      *string           `json:"type"`
	Enabled   *bool             `json:"enabled"`
	Rule      *ruleTrigger      `json:"configuration"`
	Variables map[string]string `json:"variableMappings"`
}

func (x triggerChange) apply(t *forwarding.Trigger) error {
	if x.Type != nil && *x.Type != "rule" {
		return errs.E(errs.Invalid, "the type must be rule")
	}
	x.itemNames.apply(&t.Item)
	if x.Enabled != nil {
		t.Enabled = *x.Enabled
	}
	if r := x.Rule; r != nil {
		t.Rule, t.Interface, t.Kind, t.Type, t.Instance = r.Rule, r.Interface, r.Kind, r.Type, r.Instance
	}
	if x.Variables != nil {
		t.Variables = x.Variables
	}
	return nil
}

var noTrigger = errs.E(errs.NotFound, "the action has no such trigger")

func triggerAt(a *forwarding.Action, id string) (*forwarding.Trigger, error) {
	i := slices.IndexFunc(a.Triggers, func(t forwarding.Trigger) bool { return t.ID == id })
	if i < 0 {
		return nil, noTrigger
	}
	return &a.Triggers[i], nil
}

func (s *server) listTriggers(ctx context.Context, c *compat.Call) (any, error) {
	p, err := pageOf(c, nil, "name", "type", "enabled")
	if err != nil {
		return nil, err
	}
	a, err := s.Outlet.Action(ctx, c.Actor, c.Org, c.Path("id"))
	if err != nil {
		return nil, err
	}
	all := slices.DeleteFunc(a.Triggers, func(t forwarding.Trigger) bool {
		return !chosen(c, "name", t.Name) || !chosen(c, "type", "rule") || !chosenBool(c, "enabled", t.Enabled)
	})
	return sortedPage(c, p, all, triggerOf, nil)
}

func (s *server) createTrigger(ctx context.Context, c *compat.Call, in triggerChange) (any, error) {
	t := forwarding.Trigger{Enabled: true}
	if err := in.apply(&t); err != nil {
		return nil, err
	}
	t = s.Outlet.NewTrigger(c.Actor, t)
	a, err := s.Outlet.UpdateAction(ctx, c.Actor, c.Org, c.Path("id"), func(a *forwarding.Action) error {
		a.Triggers = append(a.Triggers, t)
		return nil
	})
	if err != nil {
		return nil, err
	}
	return triggerOf(a.Triggers[len(a.Triggers)-1]), nil
}

func (s *server) getTrigger(ctx context.Context, c *compat.Call) (any, error) {
	a, err := s.Outlet.Action(ctx, c.Actor, c.Org, c.Path("id"))
	if err != nil {
		return nil, err
	}
	t, err := triggerAt(&a, c.Path("trigger"))
	if err != nil {
		return nil, err
	}
	return triggerOf(*t), nil
}

func (s *server) updateTrigger(ctx context.Context, c *compat.Call, in triggerChange) (any, error) {
	a, err := s.Outlet.UpdateAction(ctx, c.Actor, c.Org, c.Path("id"), func(a *forwarding.Action) error {
		t, err := triggerAt(a, c.Path("trigger"))
		if err != nil {
			return err
		}
		s.Outlet.ChangedTrigger(c.Actor, t)
		return in.apply(t)
	})
	if err != nil {
		return nil, err
	}
	t, err := triggerAt(&a, c.Path("trigger"))
	if err != nil {
		return nil, err
	}
	return triggerOf(*t), nil
}

func (s *server) deleteTrigger(ctx context.Context, c *compat.Call) (any, error) {
	_, err := s.Outlet.UpdateAction(ctx, c.Actor, c.Org, c.Path("id"), func(a *forwarding.Action) error {
		if _, err := triggerAt(a, c.Path("trigger")); err != nil {
			return err
		}
		a.Triggers = slices.DeleteFunc(a.Triggers, func(t forwarding.Trigger) bool { return t.ID == c.Path("trigger") })
		return nil
	})
	return nil, err
}
