package api

import (
	"context"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/access"
	"github.com/keepmq/keepmq/internal/iam/leavers"
	"github.com/keepmq/keepmq/internal/iam/members"
	"github.com/keepmq/keepmq/internal/iam/people"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/notify/alert"
	"github.com/keepmq/keepmq/internal/storage/store"
)

func (s *server) leaverRoutes(r router) {
	get(r, "/orgs/{org}/members/{person}/belongings", "list-belongings", "List what a member owns, or knows the token of",
		byID[InMember](s.registry.Leavers.Belongings, belongings))
	act(r, "/orgs/{org}/members/{person}/removal", "remove-member-with-belongings", "Remove a member, and take over or end all that they own", s.removeLeaver)
}

// Belonging is something that runs on a member's rights, or something else whose token they were shown.
type Belonging struct {
	Item   string `json:"item" doc:"How a removal names it, as KIND:ID."`
	Kind   string `json:"kind" doc:"Such as key, bridge, link, route, automation, report, invitation, enrolment, download-token or device-tokens."`
	Name   string `json:"name,omitempty"`
	Owner  string `json:"owner" doc:"As KIND:ID. Unless seen is set, it is the member or one of their API keys."`
	Seen   bool   `json:"seen,omitempty" doc:"The member does not own it, and was shown its token."`
	Unsure bool   `json:"unsure,omitempty" doc:"With seen: the audit log no longer says who was shown the token. No default applies to it."`
	Secret bool   `json:"secret,omitempty" doc:"It has a token or an address that the member may know, and that a removal can replace."`
	Ends   string `json:"ends,omitempty" doc:"Why it cannot be handed over; absent: it can."`
	Note   string `json:"note,omitempty"`

	InDevices bool `json:"in_devices,omitempty" doc:"With seen: devices use the secret, so only device_tokens or an item ends it."`
	Sends     bool `json:"sends,omitempty" doc:"With seen: it sends data to an address that the member chose. Ending it disables it."`
}

func belonging(b access.Belonging) Belonging {
	return Belonging{Item: b.Item(), Kind: b.Kind, Name: b.Name, Owner: b.Owner.Kind.String() + ":" + b.Owner.ID,
		Seen: b.Seen, Unsure: b.Unsure, Secret: b.Secret, Ends: b.Ends, Note: b.Note, InDevices: b.InDevices, Sends: b.Sends}
}

// Belongings are those of one member.
type Belongings struct {
	Items  []Belonging `json:"items" doc:"An API key stands before all that it owns."`
	Hidden int         `json:"hidden,omitempty" doc:"How many more there are, which the caller may not see."`
}

func belongings(list leavers.List) Belongings {
	x := Belongings{Items: []Belonging{}, Hidden: list.Hidden}
	for _, b := range list.Items {
		x.Items = append(x.Items, belonging(b))
	}
	return x
}

// MemberRemoval says what becomes of a member's belongings. It is refused unless each secret that the member knows is ended, replaced or kept.
type MemberRemoval struct {
	Default   string          `json:"default,omitempty" enum:"hand_over,end" doc:"The action for all that items leave out. What an API key owns follows that key."`
	NewTokens bool            `json:"new_tokens,omitempty" doc:"With default: replace the tokens and addresses of what stays."`
	Items     []RemovalChoice `json:"items,omitempty" maxItems:"10000" doc:"Exceptions."`
	DryRun    bool            `json:"dry_run,omitempty" doc:"Say what would happen, and change nothing."`

	KeepTokens   bool   `json:"keep_tokens,omitempty" doc:"Let the secrets that the member knows, and that are not replaced, go on working."`
	DeviceTokens string `json:"device_tokens,omitempty" enum:"end,keep" doc:"For the tokens of devices and MQTT users that the member was shown."`

	Sending string `json:"addresses,omitempty" enum:"end,keep" doc:"For what sends data to an address that the member chose. Absent: end, if that is the default."`
}

// RemovalChoice says what becomes of one belonging.
type RemovalChoice struct {
	Item      string `json:"item" minLength:"1" maxLength:"200"`
	Action    string `json:"action" enum:"hand_over,end" doc:"The caller takes it over, or it is deleted. One that is only seen stays; end replaces its token."`
	NewToken  bool   `json:"new_token,omitempty" doc:"Replace its token or address."`
	KeepToken bool   `json:"keep_token,omitempty" doc:"Let its token or address go on working, although the member knows it."`
}

// RemovalOutcome is what has become of a belonging.
type RemovalOutcome struct {
	Belonging
	Result  string `json:"result" enum:"handed_over,kept,ended,stopped" doc:"What is stopped has no owner until somebody takes it over."`
	Renewed bool   `json:"renewed,omitempty" doc:"Its token or address is replaced."`
	Token   string `json:"token,omitempty" doc:"The new token, or the new address of a link. Shown this once."`
	Advice  string `json:"advice,omitempty"`
}

// RemovalResult is what has become of a member's belongings.
type RemovalResult struct {
	Items  []RemovalOutcome `json:"items"`
	Hidden int              `json:"hidden,omitempty" doc:"How many more there were, which the caller may not see."`
}

func removalResult(result leavers.Result) RemovalResult {
	x := RemovalResult{Items: []RemovalOutcome{}, Hidden: result.Hidden}
	for _, o := range result.Items {
		outcome := RemovalOutcome{Belonging: belonging(o.Belonging), Result: o.Result, Renewed: o.Renewed, Token: o.Token.Reveal(), Advice: o.Advice}
		x.Items = append(x.Items, outcome)
	}
	return x
}

func (s *server) removeLeaver(ctx context.Context, actor iam.Actor, in *struct {
	InMember
	Body MemberRemoval
}) (*body[RemovalResult], error) {
	choices := leavers.Choices{
		Default:      leavers.Choice{Action: in.Body.Default, NewToken: in.Body.NewTokens, KeepToken: in.Body.KeepTokens},
		DeviceTokens: in.Body.DeviceTokens,
		Addresses:    in.Body.Sending,
		Items:        map[string]leavers.Choice{},
		DryRun:       in.Body.DryRun,
	}
	for _, x := range in.Body.Items {
		if _, twice := choices.Items[x.Item]; twice {
			return nil, errs.E(errs.Invalid, "items has %q twice; give one choice for it", x.Item)
		}
		choices.Items[x.Item] = leavers.Choice{Action: x.Action, NewToken: x.NewToken, KeepToken: x.KeepToken}
	}
	result, err := s.registry.Leavers.Remove(ctx, actor, in.org(), in.Person, choices)
	return reply(result, err, removalResult)
}

// RemovedMember is a former member who may not come back through single sign-on.
type RemovedMember struct {
	Person  string    `json:"person" doc:"The person's id."`
	Name    string    `json:"name"`
	Removed time.Time `json:"removed"`
}

func removedMember(x members.Removed) RemovedMember {
	return RemovedMember{Person: x.Person, Name: x.Name, Removed: utc(x.At)}
}

// InRemovedMember names a former member.
type InRemovedMember struct {
	InOrg
	Person string `path:"person" minLength:"1" maxLength:"254" doc:"The person's id, or their e-mail address."`
}

func (in InRemovedMember) id() string { return in.Person }

// NewOwner names the person who is to own an organisation.
type NewOwner struct {
	Person string `json:"person" minLength:"1" maxLength:"254" doc:"The id or the e-mail address of a member, or of any other account."`
}

func (s *server) appointOwner(ctx context.Context, actor iam.Actor, in *inOrgBody[NewOwner]) (*body[Member], error) {
	announce := func(tx *store.Tx, owner records.Member) error {
		summary := "The organisation had no owner, so the server's administrator has made " + owner.Name + " its owner."
		return s.Alerts.RaiseIn(ctx, tx, alert.Alert{Org: owner.Org, Rule: "owner.appointed", Subject: "person:" + owner.Person, Summary: summary})
	}
	m, err := s.registry.People.AppointOwner(ctx, actor, in.org(), in.Body.Person, announce)
	return reply(m, err, member)
}

func (s *server) resetLinkRoutes(r router) {
	create(r, "/orgs/{org}/members/{person}/reset-link", "create-member-reset-link",
		"Issue a link that resets a member's password or second factor", s.createMemberResetLink)
	create(r, "/people/{person}/reset-link", "create-reset-link",
		"Issue a link that resets the password or second factor of any account", s.createResetLink)
}

// NewResetLink says what a link resets. Set at least one field.
type NewResetLink struct {
	Password     bool `json:"password,omitempty" doc:"The link sets a new password."`
	SecondFactor bool `json:"second_factor,omitempty" doc:"The link removes all authenticators, passkeys and recovery codes."`
}

// ResetLink resets a person's password or second factor, once.
type ResetLink struct {
	ID           string    `json:"id"`
	Person       string    `json:"person" doc:"The person's id."`
	Password     bool      `json:"password"`
	SecondFactor bool      `json:"second_factor"`
	Expires      time.Time `json:"expires"`
	Code         string    `json:"code" doc:"For POST /sign-in/reset, or the console's page /reset/CODE. It is shown only once."`
}

func resetLink(l people.ResetLink) ResetLink {
	return ResetLink{ID: l.ID, Person: l.Person, Password: l.Password, SecondFactor: l.SecondFactor, Expires: utc(l.Expires), Code: l.Code.Reveal()}
}

func (s *server) createMemberResetLink(ctx context.Context, actor iam.Actor, in *struct {
	InMember
	Body NewResetLink
}) (*body[ResetLink], error) {
	l, err := s.registry.People.IssueMemberReset(ctx, actor, in.org(), in.Person, people.ResetScope(in.Body))
	return reply(l, err, resetLink)
}

func (s *server) createResetLink(ctx context.Context, actor iam.Actor, in *struct {
	InPerson
	Body NewResetLink
}) (*body[ResetLink], error) {
	l, err := s.registry.People.IssueReset(ctx, actor, in.Person, people.ResetScope(in.Body))
	return reply(l, err, resetLink)
}
