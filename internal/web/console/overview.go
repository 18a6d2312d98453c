package console

import (
	"context"
	"encoding/json"
	"math"
	"net/http"
	"slices"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/device/inventory"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/certificates"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/registry"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/operations/backup"
	"github.com/keepmq/keepmq/internal/telemetry/history"
)

const (
	// maxCards is how many devices the overview shows with their readings.
	maxCards = 12

	// The line beside a value covers sparkSpan. assets/live.js has the same step.
	sparkSpan = 3 * time.Hour
	sparkStep = 5 * time.Minute
)

// An overviewPage shows one organisation.
type overviewPage struct {
	frame
	rolloutViews
	New     bool // the person has nothing to sign in with again
	Live    bool // the person may receive readings
	Summary summary

	Inactive []inactiveMembership // only without an organisation to show

	Checklist    checklist
	Tight        []share // the limits that are used most
	Certificates certificates.CertificateStanding
	Cards        []deviceCard
}

// An inactiveMembership is one that gives the person no access now.
type inactiveMembership struct {
	Org    auth.OrgID
	Reason string
	Lapsed bool // single sign-on renews it
}

// A deviceCard is a device with its latest values, which assets/live.js keeps current.
type deviceCard struct {
	inventory.Row
	Last     reading
	Displays string // JSON: a cardChannel for each channel
}

// Partial reports whether the organisation has more devices than there are cards.
func (p overviewPage) Partial() bool { return p.Summary.Counts.Total > len(p.Cards) }

// overview shows how the devices of an organisation are doing.
func (s *server) overview(w http.ResponseWriter, r *http.Request, actor iam.Actor) error {
	ctx := r.Context()
	f, err := s.frame(r, actor)
	if err != nil {
		return err
	}
	if f.Customer() {
		home, err := s.customerHome(ctx, actor, f)
		if err != nil {
			return err
		}
		return redirect(w, r, home)
	}
	if f.Org.ID != "" && !f.Offers("/") {
		hasRights, err := s.registry.Access.HasRights(ctx, actor, f.Org.ID)
		if err != nil {
			return err
		}
		if hasRights { // otherwise the summary is refused, with the reason
			return redirect(w, r, f.firstPage())
		}
	}
	p := overviewPage{frame: f, Live: f.Offers("/dashboards")}
	if f.Org.ID != "" {
		p.Summary, err = s.summary(ctx, actor, f)
	} else {
		p.Inactive, err = s.inactiveMemberships(ctx, actor)
	}
	if err != nil {
		return err
	}
	refresh := r.Header.Get("HX-Request") != "" // it takes only the summary
	if f.Org.ID != "" && !refresh {
		if err := s.completeOverview(ctx, actor, &p); err != nil {
			return err
		}
	}
	return s.render(w, r, http.StatusOK, "overview.html", p)
}

// inactiveMemberships returns the person's memberships that are suspended, have ended or have lapsed.
func (s *server) inactiveMemberships(ctx context.Context, actor iam.Actor) ([]inactiveMembership, error) {
	mine, err := s.registry.Members.Memberships(ctx, actor)
	if err != nil {
		return nil, err
	}
	var inactive []inactiveMembership
	for _, m := range mine {
		state := m.State(time.Now())
		if state == records.MemberEnabled {
			continue
		}
		_, err := s.registry.Orgs.Org(ctx, actor, m.Org) // the refusal has the reason
		switch {
		case errs.CodeOf(err) == errs.NotFound:
			inactive = append(inactive, inactiveMembership{Org: m.Org, Reason: errs.Message(err), Lapsed: state == records.MemberLapsed})
		case err != nil:
			return nil, err
		}
	}
	return inactive, nil
}

// completeOverview adds the parts that a refresh leaves alone.
func (s *server) completeOverview(ctx context.Context, actor iam.Actor, p *overviewPage) (err error) {
	p.New, err = s.isNew(ctx, actor)
	if err != nil {
		return err
	}
	p.Tight, err = s.tight(ctx, actor, p.Org.ID)
	if err != nil {
		return err
	}
	standings, err := s.registry.Certificates.CertificateStandings(ctx, actor, p.Org.ID)
	if optional(err) != nil {
		return err
	}
	for _, c := range standings {
		p.Certificates.Good += c.Good
		p.Certificates.Late += c.Late
		p.Certificates.Ended += c.Ended
	}
	if p.Summary.Loading {
		return nil
	}
	p.Checklist, err = s.checklist(ctx, actor, p)
	if err != nil {
		return err
	}
	if err := s.chooseCards(ctx, actor, p); err != nil {
		return err
	}
	if err := s.fillCards(ctx, actor, p); err != nil {
		s.log.ErrorContext(ctx, "read last values", "org", p.Org.ID, "err", err) // the rest of the page still helps
	}
	return nil
}

// chooseCards takes the devices in alarm, and then those that were seen last.
func (s *server) chooseCards(ctx context.Context, actor iam.Actor, p *overviewPage) error {
	for _, state := range []string{inventory.InAlarm, ""} {
		if p.Summary.Counts.Of(state) == 0 {
			continue
		}
		q := inventory.Query{Filter: inventory.Filter{State: state}, Sort: "-" + inventory.ByLastSeen, Page: iam.Page{Limit: maxCards}}
		found, err := s.Inventory.Find(ctx, actor, p.Org.ID, q)
		if err != nil {
			return err
		}
		for _, row := range found.Rows {
			taken := state == "" && row.Alarms > 0
			if !taken && len(p.Cards) < maxCards {
				p.Cards = append(p.Cards, deviceCard{Row: row})
			}
		}
	}
	return nil
}

func (s *server) fillCards(ctx context.Context, actor iam.Actor, p *overviewPage) error {
	values, err := s.newValueReader(ctx, actor, p.frame)
	if err != nil {
		return err
	}
	for i := range p.Cards {
		card := &p.Cards[i]
		last, err := s.lastValues(ctx, actor, p.frame, maxOverviewValues, card.Device)
		if err != nil {
			return err
		}
		card.Last = last[0]
		card.Displays, err = values.describe(ctx, card.Device)
		if err != nil {
			return err
		}
	}
	return nil
}

// A cardChannel tells assets/live.js how to show a channel, and how its line starts.
type cardChannel struct {
	history.Display
	Recent []float64 `json:"recent,omitempty"` // the mean of each sparkStep that has readings
}

// describe returns a device's first channels as JSON, by name.
func (v valueReader) describe(ctx context.Context, d records.Device) (string, error) {
	channels, err := v.channels(ctx, d)
	if len(channels) == 0 {
		return "", err
	}
	channels = channels[:min(len(channels), maxColumnChoices)]
	displays, err := v.reader.Displays(ctx, channels...)
	if err != nil {
		return "", err
	}
	now := time.Now()
	byName := map[string]cardChannel{}
	for i, c := range channels {
		described := cardChannel{Display: displays[c.Name]}
		if i < maxOverviewValues {
			described.Recent, err = means(ctx, c, now.Add(-sparkSpan), now)
			if err != nil {
				return "", err
			}
		}
		byName[c.Channel] = described
	}
	text, err := json.Marshal(byName)
	return string(text), err
}

func means(ctx context.Context, c history.Channel, from, to time.Time) ([]float64, error) {
	points, err := c.Query(ctx, from, to, sparkStep, "")
	var all []float64
	for _, p := range points {
		if p.Count > 0 && !math.IsInf(p.Mean(), 0) && !math.IsNaN(p.Mean()) {
			all = append(all, p.Mean())
		}
	}
	return all, err
}

// A checklist has those of the first steps that a person can do. The overview shows it until all are done.
type checklist []setupStep

type setupStep struct {
	Words, Why string
	Address    string // of the page on which it is done
	Done       bool
}

// Finished returns how many steps are done.
func (c checklist) Finished() (n int) {
	for _, step := range c {
		if step.Done {
			n++
		}
	}
	return n
}

// checklist returns nil once there is nothing left to do.
func (s *server) checklist(ctx context.Context, actor iam.Actor, p *overviewPage) (checklist, error) {
	var all checklist
	if p.MayForAll("device:write") {
		step, err := s.deviceStep(ctx, p)
		if err != nil {
			return nil, err
		}
		all = append(all, step)
	}
	if p.Operator { // before the alarm step, because the alarm's address must be confirmed by e-mail
		all = append(all, setupStep{"Set up e-mail", "Send alarms, invitations and password resets.", "/server/mail", s.registry.People.SendsMail()})
	}
	if p.MayForAll("alert:write") {
		reaches, err := s.Alarms.ReachesSomebody(ctx, actor, p.Org.ID)
		if optional(err) != nil {
			return nil, err
		}
		all = append(all, setupStep{"Add an alarm", "Have somebody told when a reading goes wrong.", pageOf("/alarms", p.Org.ID) + "#new-rule", reaches})
	}
	if p.Operator {
		backups, err := s.Backups.Status(ctx, actor)
		if err != nil {
			return nil, err
		}
		backedUp := slices.ContainsFunc(backups.Places, func(place backup.Place) bool { return len(place.Backups) > 0 && !place.OnDataDisk })
		all = append(all, setupStep{"Set up backups", "Keep a copy on another disk, in case this one is lost.", newBackupPath, backedUp})
	}
	if all.Finished() == len(all) {
		return nil, nil
	}
	return all, nil
}

// deviceStep is done once the organisation has a device or an MQTT user. The device that a new server makes counts when it has connected.
func (s *server) deviceStep(ctx context.Context, p *overviewPage) (step setupStep, err error) {
	step = setupStep{Words: "Add a device", Why: "Get what it needs to connect.", Address: pageOf(startPath+"/device", p.Org.ID)}
	step.Done = p.Summary.Counts.Total > 0
	if missing := p.Summary.Missing; p.Summary.Counts.Total == 1 && len(missing) == 1 {
		isExample := registry.IsFirstDevice(missing[0].Name())
		step.Done = !isExample || !missing[0].LastSeen.IsZero()
	}
	if !step.Done && p.Org.OwnTopics {
		if !p.Org.Watson {
			step.Address = pageOf("/users/new", p.Org.ID)
		}
		step.Done, err = s.InUse(ctx, p.Org.ID, "MQTT user")
	}
	return step, err
}
