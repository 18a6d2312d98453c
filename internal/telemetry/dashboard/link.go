package dashboard

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// Limits of links.
const (
	DefaultLinkLife = 30 * 24 * time.Hour
	MaxLinkLife     = 366 * 24 * time.Hour
	maxLinks        = 200 // of one dashboard

	// One link may get one request per linkEvery on average. Opening its page needs up to three, and keeping it open needs none.
	linkEvery = 50 * time.Millisecond
	linkBurst = 300
)

// linkScope lists the maker's rights that a link may use. Topics without a device need CommandReceive.
var linkScope = rbac.Of(rbac.DeviceRead, rbac.EventReceive, rbac.CommandReceive, rbac.AlertRead)

// LinkTerms say what a link shows, and for how long.
type LinkTerms struct {
	Name   string
	Device string        // the one device that a dashboard for a type is shown for; "": any. Without a Group, no panel shows another.
	Group  string        // only the devices in this group; "": all that the maker saw
	Life   time.Duration // 0: DefaultLinkLife
	Embed  string        // the sites that may show it in a frame, with spaces or commas between them
}

// A Link shows one dashboard to whoever has its token.
type Link struct {
	ID, Name         string
	Dashboard        string
	Device, Group    string // as in LinkTerms
	Embed            string // checked origins, with spaces between them
	Maker            auth.Principal
	Created, Expires time.Time
	Problem          string // why it does not open, and how to fix that; only Links sets it

	orgName  string
	verified bool
	provider string
	reach    *iam.Reach // nil only if its maker had gone before stored format 20
}

// Within returns the groups to which the link is limited through its maker, or none.
func (l Link) Within() []string {
	if l.reach == nil {
		return nil
	}
	_, groups := l.reach.Held().Reach(rbac.DeviceRead)
	return groups
}

// LinkURL returns the address of the link with a token.
func (s *Service) LinkURL(org auth.OrgID, token secret.String) string {
	return s.URL() + "/shared/" + string(org) + "/" + token.Reveal()
}

func hashOf(token secret.String) string {
	sum := sha256.Sum256([]byte(token.Reveal()))
	return hex.EncodeToString(sum[:])
}

// readLinks returns the unexpired links that a condition on $3 selects, oldest first.
func (s *Service) readLinks(ctx context.Context, tx *store.Tx, org auth.OrgID, condition, value string) ([]Link, error) {
	const query = `SELECT id, name, dashboard, device, group_id, maker_kind, maker, verified, provider, created_at, expires_at, embed, reach
		FROM dashboard_link WHERE org = $1 AND expires_at > $2 AND %s ORDER BY created_at, id`
	all, err := store.List(ctx, tx, func(l *Link, row store.Scanner) error {
		var reach []byte
		err := row.Scan(&l.ID, &l.Name, &l.Dashboard, &l.Device, &l.Group, &l.Maker.Kind, &l.Maker.ID, &l.verified, &l.provider,
			store.Time(&l.Created), store.Time(&l.Expires), &l.Embed, &reach)
		if l.Maker.Kind != auth.Person {
			l.Maker.Org = org
		}
		if err != nil || len(reach) == 0 {
			return err
		}
		return json.Unmarshal(reach, &l.reach)
	}, fmt.Sprintf(query, condition), org, s.Now().UnixMicro(), value)
	return all, errs.While("read dashboard links", err)
}

// linker admits a caller who may make links to a dashboard. A link is a credential, so this needs
// the permission to create API keys.
func (s *Service) linker(ctx context.Context, a iam.Actor, org auth.OrgID, id string) (*caller, Dashboard, error) {
	c, err := s.caller(ctx, a, org)
	if err != nil {
		return nil, Dashboard{}, err
	}
	d, err := s.stored(ctx, c, id)
	if err != nil {
		return nil, Dashboard{}, err
	}
	return c, d, s.Access.May(ctx, a, org, rbac.ApplicationWrite, rbac.SomeDevices)
}

// manages reports whether the caller may list and revoke a link.
func (c *caller) manages(l Link) bool { return !c.reader.Limited() || l.Maker == c.actor.Principal }

// Links returns the unexpired links of a dashboard. A caller who is limited to groups gets their own.
func (s *Service) Links(ctx context.Context, a iam.Actor, org auth.OrgID, id string) (all []Link, err error) {
	c, _, err := s.linker(ctx, a, org, id)
	if err != nil {
		return nil, err
	}
	all, err = store.Read(store.ForOrg(ctx, string(org)), s.DB, func(tx *store.Tx) ([]Link, error) {
		return s.readLinks(ctx, tx, org, `dashboard = $3`, id)
	})
	if err != nil {
		return nil, err
	}
	all = slices.DeleteFunc(all, func(l Link) bool { return !c.manages(l) })
	for i := range all {
		all[i].Problem, err = s.linkProblem(ctx, org, all[i])
		if err != nil {
			return nil, err
		}
	}
	return all, nil
}

// CreateLink makes a link to a shared dashboard. Its token is returned this once.
func (s *Service) CreateLink(ctx context.Context, a iam.Actor, org auth.OrgID, id string, terms LinkTerms) (Link, secret.String, error) {
	var none secret.String
	c, d, err := s.linker(ctx, a, org, id)
	if err != nil {
		return Link{}, none, err
	}
	if terms, err = c.checkTerms(ctx, d, terms); err != nil {
		return Link{}, none, err
	}
	embed, err := parseEmbed(terms.Embed)
	if err != nil {
		return Link{}, none, err
	}
	now := s.Now().UTC().Truncate(time.Microsecond)
	l := Link{ID: newID(), Name: terms.Name, Dashboard: id, Device: terms.Device, Group: terms.Group, Embed: embed,
		Maker: a.Principal, Created: now, Expires: now.Add(terms.Life), verified: a.Verified, provider: a.Provider}
	l.reach, err = s.Access.NewReach(ctx, a, org, rbac.Rights{Set: linkScope})
	if err != nil {
		return Link{}, none, err
	}
	token := secret.New(rand.Text())
	err = s.DB.Update(store.ForOrg(ctx, string(org)), func(tx *store.Tx) error {
		if err := s.insertLink(ctx, tx, org, l, token); err != nil {
			return err
		}
		details := map[string]any{"dashboard": id, "name": l.Name, "device": l.Device, "group": l.Group, "expires": l.Expires.Format(time.RFC3339)}
		if embed != "" {
			details["embed"] = embed
		}
		return a.Record(ctx, tx, org, "dashboard_link.create", l.ID, details)
	})
	if err != nil {
		return Link{}, none, err
	}
	return l, token, nil
}

// checkTerms returns the terms with their defaults, and with the device's full name.
func (c *caller) checkTerms(ctx context.Context, d Dashboard, terms LinkTerms) (LinkTerms, error) {
	if terms.Life == 0 {
		terms.Life = DefaultLinkLife
	}
	kind := c.actor.Principal.Kind
	switch {
	case c.actor.Scoped || kind != auth.Person && kind != auth.Application:
		return terms, errs.E(errs.Denied, "only a person or an API key can make a link, and not through another application")
	case d.Sharing.Audience == Private:
		return terms, errs.E(errs.Invalid, "a private dashboard has no links, as nobody else could revoke them; share it with the organisation or a group first")
	case terms.Life < time.Second || terms.Life > MaxLinkLife:
		return terms, errs.E(errs.Invalid, "a link must expire within 366 days, and not in the past")
	case !safetext.IsLine(terms.Name, MaxName):
		return terms, errs.E(errs.Invalid, "name must be one line of at most %d characters", MaxName)
	case terms.Group != "" && (auth.CheckName("group", terms.Group) != nil || !c.reader.CoversGroup(terms.Group)):
		return terms, errs.E(errs.NotFound, "group %.60q not found; keepmq group list shows them", terms.Group)
	case terms.Device != "" && d.Definition.Type == "":
		return terms, errs.E(errs.Invalid, "only a dashboard for a type is shown for one device; limit the link to a group instead")
	case terms.Device == "":
		return terms, nil
	}
	found, err := c.selectSources(ctx, PanelSource{Device: terms.Device, Type: d.Definition.Type, Group: terms.Group}, 1)
	if err != nil {
		return terms, err
	}
	if len(found) == 0 {
		return terms, noDevice(terms.Device, d.Definition.Type)
	}
	terms.Device = found[0].Name
	return terms, nil
}

func (s *Service) insertLink(ctx context.Context, tx *store.Tx, org auth.OrgID, l Link, token secret.String) error {
	if _, err := tx.ExecContext(ctx, `DELETE FROM dashboard_link WHERE org = $1 AND expires_at <= $2`, org, l.Created.UnixMicro()); err != nil {
		return fmt.Errorf("delete expired dashboard links: %w", err)
	}
	others, err := s.readLinks(ctx, tx, org, `dashboard = $3`, l.Dashboard)
	if err != nil {
		return err
	}
	if len(others) >= maxLinks {
		return errs.E(errs.Exhausted, "a dashboard can have %d links; revoke one first", maxLinks)
	}
	if l.Group != "" {
		if err := devices.CheckGrantsAccess(ctx, tx, org, l.Group); err != nil {
			return err
		}
	}
	reach, err := json.Marshal(l.reach)
	if err != nil {
		return err
	}
	const insert = `INSERT INTO dashboard_link (org, id, dashboard, name, hash, device, group_id, maker_kind, maker, verified, provider,
			created_at, expires_at, embed, reach)
		VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9, $10, $11, $12, $13, $14, $15)`
	_, err = tx.ExecContext(ctx, insert, org, l.ID, l.Dashboard, l.Name, hashOf(token), l.Device, l.Group,
		int64(l.Maker.Kind), l.Maker.ID, l.verified, l.provider, l.Created.UnixMicro(), l.Expires.UnixMicro(), l.Embed, string(reach))
	return errs.While("write dashboard link", err)
}

// RevokeLink deletes a link. No request gets an answer through it afterwards.
func (s *Service) RevokeLink(ctx context.Context, a iam.Actor, org auth.OrgID, id, link string) error {
	all, err := s.Links(ctx, a, org, id)
	if err != nil {
		return err
	}
	if !slices.ContainsFunc(all, func(l Link) bool { return l.ID == link }) {
		return noLink(link)
	}
	return s.deleteLink(ctx, a, org, link)
}

// WithdrawLink is RevokeLink for whoever contains an incident, and need not see the link's dashboard.
func (s *Service) WithdrawLink(ctx context.Context, a iam.Actor, org auth.OrgID, link string) error {
	if err := s.Access.May(ctx, a, org, rbac.ApplicationWrite, rbac.WholeOrg); err != nil {
		return err
	}
	return s.deleteLink(ctx, a, org, link)
}

// EndLinksTo revokes the links that show a device. A restore has brought back an earlier device with its id.
func (s *Service) EndLinksTo(ctx context.Context, a iam.Actor, org auth.OrgID, device string) error {
	links, err := store.Column[string](store.ForOrg(ctx, string(org)), s.DB, `SELECT id FROM dashboard_link WHERE org = $1 AND device = $2`, org, device)
	if err != nil {
		return errs.While("read dashboard links", err)
	}
	for _, link := range links {
		if err := s.deleteLink(ctx, a, org, link); err != nil {
			return err
		}
	}
	return nil
}

func noLink(id string) error {
	return errs.E(errs.NotFound, "link %.40q not found; keepmq dashboard link list shows them", id)
}

func (s *Service) deleteLink(ctx context.Context, a iam.Actor, org auth.OrgID, link string) error {
	return s.DB.Update(store.ForOrg(ctx, string(org)), func(tx *store.Tx) error {
		res, err := tx.ExecContext(ctx, `DELETE FROM dashboard_link WHERE org = $1 AND id = $2`, org, link)
		if err := store.Found(res, err, noLink(link)); err != nil {
			return err
		}
		return a.Record(ctx, tx, org, "dashboard_link.revoke", link, nil)
	})
}

// checkLinksAllowChange refuses a change that would hide d's links from those who can revoke them. It also
// refuses to let a limited caller choose the content of a link that has somebody else's wider rights.
func (s *Service) checkLinksAllowChange(ctx context.Context, tx *store.Tx, c *caller, d Dashboard) error {
	links, err := s.readLinks(ctx, tx, c.org, `dashboard = $3`, d.ID)
	if err != nil {
		return err
	}
	if len(links) > 0 && d.Sharing.Audience == Private {
		return errs.E(errs.Conflict, "the dashboard has links; revoke them before you make it private")
	}
	for _, l := range links {
		ownGroup := l.Group != "" && c.reader.CoversGroup(l.Group)
		if c.reader.All() != nil && l.Maker != c.actor.Principal && !ownGroup {
			return errs.E(errs.Denied, "the dashboard has a link that can show more than you see; make a private copy instead")
		}
	}
	return nil
}
