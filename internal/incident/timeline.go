package incident

import (
	"cmp"
	"context"
	"database/sql"
	"encoding/json"
	"slices"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/timeset"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/incident/exposure"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/sealed"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// enter adds an entry to an incident and to the audit record. It numbers a new step.
func (s *Service) enter(ctx context.Context, tx *store.Tx, a iam.Actor, x Incident, kind, words string, step *Step) error {
	// The audit record is written first, because it serialises concurrent writers.
	if err := a.Record(ctx, tx, x.Org, "incident."+kind, x.ID, map[string]any{"credential": x.Credential, "severity": x.Severity, "text": words}); err != nil {
		return err
	}
	var entries, steps int
	const count = `SELECT COUNT(*), COUNT(NULLIF(step, '')) FROM incident_entry WHERE org = $1 AND incident = $2`
	if err := tx.QueryRowContext(ctx, count, x.Org, x.ID).Scan(&entries, &steps); err != nil {
		return err
	}
	var text []byte
	if step != nil {
		step.Number = cmp.Or(step.Number, steps+1)
		text, _ = json.Marshal(step) // strings and numbers always encode
	} else if entries-steps >= maxWritten && kind != "close" {
		return errs.E(errs.Exhausted, "an incident can have %d updates and notes; close it and open another", maxWritten)
	}
	const q = `INSERT INTO incident_entry (org, incident, number, at, kind, author, words, step) VALUES ($1, $2, $3, $4, $5, $6, $7, $8)`
	return sealed.Exec(ctx, tx, q, x.Org, x.ID, entries, s.Now().UnixMicro(), kind, exposure.Name(a.Principal),
		sealed.IncidentWords.Arg(words, x.Org, x.ID, entries), sealed.IncidentStep.Arg(string(text), x.Org, x.ID, entries))
}

// entries returns what people did and wrote, oldest first, and the steps that were taken.
func (s *Service) entries(ctx context.Context, x Incident) (all []exposure.Moment, steps []Step, err error) {
	const q = `SELECT number, at, kind, author, words, step FROM incident_entry WHERE org = $1 AND incident = $2 ORDER BY number`
	err = s.DB.View(scoped(ctx, x.Org), func(tx *store.Tx) error {
		all, steps = nil, []Step{}
		err := store.Each(ctx, tx, func(rows *sql.Rows) error {
			var m exposure.Moment
			var number, at int64
			var text string
			err := sealed.Opening(ctx, tx, rows).Scan(&number, &at, &m.Kind, &m.Who,
				sealed.IncidentWords.Into(&m.Text, x.Org, x.ID, &number), sealed.IncidentStep.Into(&text, x.Org, x.ID, &number))
			m.Time = timeOf(at)
			all = append(all, m)
			if err != nil || len(text) == 0 {
				return err
			}
			var step Step
			err = json.Unmarshal([]byte(text), &step)
			if i, known := findStep(steps, step.Number); known {
				steps[i] = step
			} else {
				steps = append(steps, step)
			}
			return err
		}, q, x.Org, x.ID)
		if err != nil {
			return err
		}
		return namePeople(ctx, tx, all)
	})
	return all, steps, outage.Wrap(err)
}

func findStep(steps []Step, number int) (int, bool) {
	return slices.BinarySearchFunc(steps, number, func(s Step, n int) int { return s.Number - n })
}

// Note adds an internal note to the timeline, also of a closed incident.
func (s *Service) Note(ctx context.Context, a iam.Actor, org auth.OrgID, id, text string) (Incident, error) {
	x, err := s.toChange(ctx, a, org, id)
	if err != nil {
		return Incident{}, err
	}
	if err := checkText("text", &text, maxText); err != nil {
		return Incident{}, err
	}
	return s.change(ctx, a, x, func(tx *store.Tx) error { return s.enter(ctx, tx, a, x, "note", text, nil) })
}

func (s *Service) exposed(x Incident) timeset.Period {
	return timeset.Period{From: x.Since, Until: s.Now().UTC().Truncate(time.Microsecond)}
}

// findings returns the reach of an incident's credential, up to now or to its closing.
func (s *Service) findings(ctx context.Context, x Incident) (r exposure.Reach, err error) {
	if x.Credential == "" {
		return exposure.Reach{Since: x.Since, Until: cmp.Or(x.Closed, s.exposed(x).Until), Orgs: []exposure.OrgReach{{Org: x.Org}}}, nil
	}
	if x.Closed.IsZero() {
		return s.Reach.Find(ctx, x.Org, x.Credential, s.exposed(x), nil)
	}
	var b []byte
	err = store.Row(scoped(ctx, x.Org), s.DB, `SELECT findings FROM incident WHERE org = $1 AND id = $2`, x.Org, x.ID).Scan(&b)
	if err == nil {
		b, err = s.Ring.Open("incident "+x.ID, b)
	}
	if err == nil {
		err = json.Unmarshal(b, &r)
	}
	return r, outage.Wrap(err)
}

// A Dossier is all that is known about an incident.
type Dossier struct {
	Incident Incident          `json:"incident"`
	Steps    []Step            `json:"steps"`
	Timeline []exposure.Moment `json:"timeline"`
	Reach    exposure.Reach    `json:"reach"`
}

// Show returns an incident with its reach and its timeline: the audit records by and about
// its credentials, the first use from each address, and the entries in between.
func (s *Service) Show(ctx context.Context, a iam.Actor, org auth.OrgID, id string) (d Dossier, err error) {
	if d.Incident, err = s.Get(ctx, a, org, id); err != nil {
		return d, err
	}
	if d.Reach, err = s.findings(ctx, d.Incident); err != nil {
		return d, err
	}
	if d.Timeline, d.Steps, err = s.entries(ctx, d.Incident); err != nil {
		return d, err
	}
	own := &d.Reach.Orgs[0]
	d.Timeline, own.Timeline = append(d.Timeline, own.Timeline...), nil
	seen := map[string]bool{}
	for _, x := range own.Credentials {
		for _, o := range x.Sources {
			if k := x.Credential + " " + o.Address; !seen[k] && len(seen) < 200 {
				seen[k] = true
				d.Timeline = append(d.Timeline, exposure.Moment{
					Time:    o.First,
					Kind:    "seen",
					Who:     x.Credential,
					Text:    "First use from " + o.Address,
					Address: o.Address,
				})
			}
		}
	}
	slices.SortStableFunc(d.Timeline, func(a, b exposure.Moment) int { return a.Time.Compare(b.Time) })
	return d, outage.Wrap(s.DB.View(scoped(ctx, org), func(tx *store.Tx) error { return namePeople(ctx, tx, d.Timeline) }))
}

// namePeople replaces the ids of people in a timeline by their names.
func namePeople(ctx context.Context, tx *store.Tx, timeline []exposure.Moment) error {
	names := map[string]string{}
	for i, m := range timeline {
		name, known := names[m.Who]
		if !known && strings.HasPrefix(m.Who, "person:") {
			var err error
			if name, err = nameOf(ctx, tx, m.Who); err != nil {
				return err
			}
			names[m.Who] = name
		}
		timeline[i].Who = cmp.Or(name, m.Who)
	}
	return nil
}
