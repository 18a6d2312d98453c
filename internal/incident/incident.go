package incident

import (
	"cmp"
	"context"
	"crypto/rand"
	"database/sql"
	"encoding/json"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode/utf8"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/containment"
	"github.com/keepmq/keepmq/internal/iam/mailqueue"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/registry"
	"github.com/keepmq/keepmq/internal/incident/exposure"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/notify/alert"
	"github.com/keepmq/keepmq/internal/storage/audit"
	"github.com/keepmq/keepmq/internal/storage/keyring"
	"github.com/keepmq/keepmq/internal/storage/store"
)

const (
	maxTitle   = 120
	maxText    = 800
	maxOpen    = 20
	maxWritten = 2000 // updates and notes of one incident

	outage errs.Outage = "incidents cannot be read or changed now; try again"
)

// A Config is what a Service works with. All fields are required except Post.
type Config struct {
	DB       store.DB
	Ring     *keyring.Ring
	Registry *registry.Registry
	Audit    *audit.Log
	Reach    *exposure.Service
	Alerts   *alert.Service
	Backups  Backups
	Post     *mailqueue.Post
	Server   func() string // the console's address
	Log      *slog.Logger
	Now      func() time.Time
}

// A Service keeps the incidents of one store. It is safe for concurrent use.
type Service struct {
	Config
	ways  containment.Ways // by kind
	turns sync.Map         // organisation → *sync.Mutex; one containment, undo or close at a time
}

// New returns the Service of c.DB.
func New(c Config) *Service {
	s := &Service{Config: c, ways: containment.Ways{}}
	s.AddWays(c.Registry.Applications.Ways())
	s.AddWays(c.Registry.Authorities.Ways())
	s.AddWays(c.Registry.Credentials.Ways())
	s.AddWays(c.Registry.Enrolment.Ways())
	s.AddWays(c.Registry.Logins.Ways())
	s.AddWays(c.Registry.Members.Ways())
	s.AddWays(c.Registry.OAuth.Ways())
	s.AddWays(c.Registry.People.Ways())
	s.AddWays(c.Alerts.Ways())
	return s
}

func (s *Service) takeTurn(org auth.OrgID) (done func()) {
	v, _ := s.turns.LoadOrStore(org, new(sync.Mutex))
	v.(*sync.Mutex).Lock()
	return v.(*sync.Mutex).Unlock
}

// The kinds of incidents.
const (
	KindCredential = "credential"
	KindOutage     = "outage"
	KindExploit    = "exploit"
)

// Severities are those of incidents, the least first.
var Severities = []string{"low", "medium", "high", "critical"}

// An Incident is the response to a credential that may be in the wrong hands, an outage or an exploit.
type Incident struct {
	Org        auth.OrgID `json:"org,omitempty"`
	ID         string     `json:"id"`
	Title      string     `json:"title"`
	Kind       string     `json:"kind" doc:"credential, outage or exploit."`
	Severity   string     `json:"severity" doc:"low, medium, high or critical."`
	Credential string     `json:"credential" doc:"An outage or an exploit may have none."`
	Lead       string     `json:"lead" doc:"Who is reminded to send updates."`
	LeadName   string     `json:"lead_name"`
	Since      time.Time  `json:"since" doc:"When the exposure or the outage began."`
	Opened     time.Time  `json:"opened"`
	Updated    time.Time  `json:"updated" doc:"When the last update was sent."`
	Closed     time.Time  `json:"closed,omitzero" required:"false"`
	UpdateDue  bool       `json:"update_due"`
	StatusPage string     `json:"status_page" doc:"Shows the title and the updates to anyone who has the link."`
}

// State returns "open" or "closed".
func (x Incident) State() string {
	if x.Closed.IsZero() {
		return "open"
	}
	return "closed"
}

// StatusPath returns StatusPage without the server's address.
func (x Incident) StatusPath() string {
	return x.StatusPage[strings.LastIndex(x.StatusPage, "/status/"):]
}

func scoped(ctx context.Context, org auth.OrgID) context.Context {
	if org == "" {
		return store.ForAll(ctx)
	}
	return store.ForOrg(ctx, string(org))
}

func timeOf(us int64) time.Time {
	if us == 0 {
		return time.Time{}
	}
	return time.UnixMicro(us).UTC()
}

// nameOf returns the name of a person who is given as "kind:id". It returns any other value unchanged.
func nameOf(ctx context.Context, tx *store.Tx, who string) (string, error) {
	id, isPerson := strings.CutPrefix(who, "person:")
	if !isPerson {
		return who, nil
	}
	return records.NameOrPseudonym(ctx, tx, id)
}

// find returns the incidents that a condition selects, open ones first, then the newest.
func (s *Service) find(ctx context.Context, org auth.OrgID, where string, args ...any) (all []Incident, err error) {
	q := `SELECT org, id, title, kind, severity, credential, leader, since_at, opened_at, updated_at, closed_at
		FROM incident WHERE ` + where + ` ORDER BY closed_at <> 0, opened_at DESC LIMIT 1000`
	err = s.DB.View(scoped(ctx, org), func(tx *store.Tx) error {
		all = []Incident{}
		err := store.Each(ctx, tx, func(rows *sql.Rows) error {
			var x Incident
			var since, opened, updated, closed int64
			err := rows.Scan(&x.Org, &x.ID, &x.Title, &x.Kind, &x.Severity, &x.Credential, &x.Lead, &since, &opened, &updated, &closed)
			x.Since, x.Opened, x.Updated, x.Closed = time.UnixMicro(since).UTC(), timeOf(opened), timeOf(updated), timeOf(closed)
			x.UpdateDue, x.StatusPage = closed == 0 && s.Now().Sub(x.Updated) >= RemindEvery, s.Server()+"/status/"+x.ID+"/"+s.proof(x.ID)
			all = append(all, x)
			return err
		}, q, args...)
		for i := 0; i < len(all) && err == nil; i++ {
			all[i].LeadName, err = nameOf(ctx, tx, all[i].Lead)
		}
		return err
	})
	return all, outage.Wrap(err)
}

// List returns an organisation's incidents, open ones first, then the newest.
func (s *Service) List(ctx context.Context, a iam.Actor, org auth.OrgID) ([]Incident, error) {
	if err := s.Reach.May(ctx, a, org); err != nil {
		return nil, err
	}
	return s.find(ctx, org, `org = $1`, org)
}

// Get returns one incident.
func (s *Service) Get(ctx context.Context, a iam.Actor, org auth.OrgID, id string) (Incident, error) {
	if err := s.Reach.May(ctx, a, org); err != nil {
		return Incident{}, err
	}
	id = safetext.Printable(id, 40)
	all, err := s.find(ctx, org, `org = $1 AND id = $2`, org, strings.ToLower(id))
	if err != nil {
		return Incident{}, err
	}
	if len(all) == 0 {
		return Incident{}, errs.E(errs.NotFound, "incident %q not found", id)
	}
	return all[0], nil
}

// mayLead checks that a may open and change incidents.
func (s *Service) mayLead(ctx context.Context, a iam.Actor, org auth.OrgID) error {
	if err := s.Reach.May(ctx, a, org); err != nil || org == "" {
		return err
	}
	return s.Registry.Access.May(ctx, a, org, rbac.LockWrite, rbac.WholeOrg)
}

var errClosed = errs.E(errs.Conflict, "the incident is closed; open a new one")

// toChange returns an incident if the actor may change it. The suspected credential is not allowed to.
func (s *Service) toChange(ctx context.Context, a iam.Actor, org auth.OrgID, id string) (Incident, error) {
	if err := s.mayLead(ctx, a, org); err != nil {
		return Incident{}, err
	}
	x, err := s.Get(ctx, a, org, id)
	if err == nil && x.isAboutActor(a) {
		err = errSelf
	}
	return x, err
}

// isAboutActor reports whether x is about the actor, who therefore may not act on it. A server administrator who leads the
// incident is exempt: often there is no other administrator to contain the damage done with that account.
func (x Incident) isAboutActor(a iam.Actor) bool {
	return x.Credential == exposure.Name(a.Principal) && (!a.Admin || x.Lead != x.Credential)
}

var errSelf = errs.E(errs.Denied, "a credential cannot lead the incident about itself; sign in with another account")

func checkText(field string, text *string, most int) error {
	*text = strings.TrimSpace(strings.ReplaceAll(*text, "\r\n", "\n"))
	valid := safetext.IsMultiline
	if field == "title" {
		valid = safetext.IsLine
	}
	if n := utf8.RuneCountInString(*text); n == 0 || !valid(*text, most) {
		return errs.E(errs.Invalid, "%s must be 1 to %d characters of plain text, has %d", field, most, n)
	}
	return nil
}

func checkSeverity(severity string) error {
	if !slices.Contains(Severities, severity) {
		return errs.E(errs.Invalid, "severity must be one of %s", strings.Join(Severities, ", "))
	}
	return nil
}

// NewIncident holds the parameters for opening an incident.
type NewIncident struct {
	Title      string    `json:"title" maxLength:"120" doc:"Shown on the status page."`
	Kind       string    `json:"kind,omitempty" maxLength:"20" doc:"credential, outage or exploit. Default: credential."`
	Severity   string    `json:"severity,omitempty" maxLength:"20" doc:"low, medium, high or critical. Default: high."`
	Credential string    `json:"credential" required:"false" maxLength:"300" doc:"An outage or an exploit needs none."`
	Since      time.Time `json:"since,omitzero" required:"false" doc:"When it began. Default: 24 hours ago, or now for an outage."`
}

// check also fills in the defaults.
func (in *NewIncident) check(now time.Time) error {
	in.Kind, in.Severity = cmp.Or(in.Kind, KindCredential), cmp.Or(in.Severity, "high")
	if in.Kind == KindOutage && in.Since.IsZero() {
		in.Since = now.Add(-time.Second) // a period cannot be empty
	}
	var bad iam.Mistakes
	bad.Add(checkText("title", &in.Title, maxTitle))
	bad.Add(checkSeverity(in.Severity))
	if in.Kind != KindCredential && in.Kind != KindOutage && in.Kind != KindExploit {
		bad.Add(errs.E(errs.Invalid, "kind must be credential, outage or exploit"))
	}
	if in.Kind == KindCredential && in.Credential == "" {
		bad.Add(errs.E(errs.Invalid, "credential is needed, unless the incident is about an outage or an exploit"))
	}
	return bad.Err()
}

// Open starts an incident with the actor as its lead. Nobody is notified yet, and nothing is locked.
func (s *Service) Open(ctx context.Context, a iam.Actor, org auth.OrgID, in NewIncident) (Incident, error) {
	if err := s.mayLead(ctx, a, org); err != nil {
		return Incident{}, err
	}
	if err := in.check(s.Now()); err != nil {
		return Incident{}, err
	}
	during, err := s.Reach.Period(in.Since, time.Time{})
	if err != nil {
		return Incident{}, err
	}
	x := Incident{Org: org, ID: strings.ToLower(rand.Text()[:10]), Severity: in.Severity, Lead: exposure.Name(a.Principal)}
	if in.Credential != "" {
		who, err := s.Registry.Ledger.FindCredential(ctx, org, in.Credential)
		if err != nil {
			return Incident{}, err
		}
		x.Credential = exposure.Name(who)
	}
	if x.isAboutActor(a) {
		return Incident{}, errSelf
	}
	return s.change(ctx, a, x, func(tx *store.Tx) error {
		open, err := store.Column[string](ctx, tx, `SELECT credential FROM incident WHERE org = $1 AND closed_at = 0`, org)
		switch {
		case err != nil:
			return err
		case x.Credential != "" && slices.Contains(open, x.Credential):
			return errs.E(errs.Conflict, "%s has an open incident already; keepmq incident list shows it", x.Credential)
		case len(open) >= maxOpen:
			return errs.E(errs.Exhausted, "at most %d incidents can be open; close one first", maxOpen)
		}
		const q = `INSERT INTO incident (org, id, title, credential, leader, since_at, opened_at, updated_at, remind_at, kind, severity)
			VALUES ($1, $2, $3, $4, $5, $6, $7, $7, $8, $9, $10)`
		now := s.Now()
		remindAt := now.Add(RemindEvery).UnixMicro()
		err = store.Exec(ctx, tx, q, org, x.ID, in.Title, x.Credential, x.Lead, during.From.UnixMicro(), now.UnixMicro(), remindAt, in.Kind, x.Severity)
		if err != nil {
			return err
		}
		return s.enter(ctx, tx, a, x, "open", in.Title+" (severity "+x.Severity+")", nil)
	})
}

// change commits fn and returns the incident as it is afterwards.
func (s *Service) change(ctx context.Context, a iam.Actor, x Incident, fn func(*store.Tx) error) (Incident, error) {
	if err := s.DB.Update(scoped(ctx, x.Org), fn); err != nil {
		return Incident{}, outage.Wrap(err)
	}
	return s.Get(ctx, a, x.Org, x.ID)
}

// set changes columns of an incident that is still open. Their values start at $3.
func set(ctx context.Context, tx *store.Tx, x Incident, columns string, values ...any) error {
	q := `UPDATE incident SET ` + columns + ` WHERE org = $1 AND id = $2 AND closed_at = 0 RETURNING id`
	changed, err := store.Column[string](ctx, tx, q, append([]any{x.Org, x.ID}, values...)...)
	if err == nil && len(changed) == 0 {
		return errClosed
	}
	return err
}

// Set hands an incident to another member, or changes its severity or its start. An empty
// or zero value stays as it is.
func (s *Service) Set(ctx context.Context, a iam.Actor, org auth.OrgID, id, lead, severity string, since time.Time) (Incident, error) {
	x, err := s.toChange(ctx, a, org, id)
	if err != nil {
		return Incident{}, err
	}
	during, err := s.Reach.Period(cmp.Or(since, x.Since), time.Time{})
	if err != nil {
		return Incident{}, err
	}
	x.Severity = cmp.Or(severity, x.Severity)
	if err := checkSeverity(x.Severity); err != nil {
		return Incident{}, err
	}
	if lead != "" {
		who, err := s.Registry.Ledger.FindCredential(ctx, org, "person:"+strings.TrimPrefix(lead, "person:"))
		x.Lead, x.LeadName = exposure.Name(who), lead
		if err == nil && x.Lead == x.Credential {
			err = errSelf
		}
		if err != nil {
			return Incident{}, errs.Wrap(errs.Invalid, err, "lead must be the e-mail address or id of a member who is not the subject of the incident")
		}
	}
	return s.change(ctx, a, x, func(tx *store.Tx) error {
		if err := set(ctx, tx, x, `leader = $3, since_at = $4, severity = $5`, x.Lead, during.From.UnixMicro(), x.Severity); err != nil {
			return err
		}
		return s.enter(ctx, tx, a, x, "set", fmt.Sprintf("Led by %s; severity %s; since %s.", x.LeadName, x.Severity, during.From.Format(time.RFC3339)), nil)
	})
}

// Close ends an incident with a last update. It stores the reach, which would otherwise become
// incomplete as old records are dropped. Locks stay, and revoked tokens are not restored.
func (s *Service) Close(ctx context.Context, a iam.Actor, org auth.OrgID, id, text string) (Incident, error) {
	x, err := s.toChange(ctx, a, org, id)
	if err != nil {
		return Incident{}, err
	}
	text = cmp.Or(text, "The incident is resolved.")
	if err := checkText("text", &text, maxText); err != nil {
		return Incident{}, err
	}
	defer s.takeTurn(org)()
	found, err := s.findings(ctx, x)
	if err != nil {
		return Incident{}, err
	}
	sealed, err := json.Marshal(found)
	if err == nil {
		sealed, err = s.Ring.Seal("incident "+x.ID, sealed)
	}
	if err != nil {
		return Incident{}, err
	}
	return s.announce(ctx, a, x, "close", text, func(tx *store.Tx) error {
		if err := records.DropWithdrawnTokens(ctx, tx, org, x.ID); err != nil {
			return err
		}
		return set(ctx, tx, x, `closed_at = $3, findings = $4`, s.Now().UnixMicro(), sealed)
	})
}

// DeleteAll deletes the incidents of an organisation that is being deleted. They have no
// foreign key to it, because the installation has incidents too.
func DeleteAll(ctx context.Context, tx *store.Tx, org auth.OrgID) error {
	_, err := tx.ExecContext(ctx, `DELETE FROM incident WHERE org = $1`, org)
	return errs.While("delete incidents", err)
}
