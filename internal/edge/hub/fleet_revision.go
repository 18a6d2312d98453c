package hub

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/edge/template"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/sealed"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// An EdgeFleetRevision is one revision of a fleet's template. Its text never changes.
type EdgeFleetRevision struct {
	Number    int64     `json:"number"`
	Previous  int64     `json:"previous,omitempty" doc:"The revision that going back leads to: the last one that passed its phases."`
	Comment   string    `json:"comment,omitempty"`
	CreatedBy string    `json:"created_by"`
	Created   time.Time `json:"created"`
	Text      string    `json:"text,omitempty" doc:"YAML with variables. Lists leave it out."`

	id string
}

func (f fleet) scanRevision(r *EdgeFleetRevision, row store.Scanner) error {
	author := sealed.RevisionAuthor.Into(&r.CreatedBy, f.org, f.name, &r.Number)
	return row.Scan(&r.Number, &r.id, &r.Previous, &r.Comment, author, store.Time(&r.Created), &r.Text)
}

const selectRevisions = `SELECT number, id, previous, comment, created_by, created_at, `

// readRevision returns a revision of f or, for 0, the newest.
func (f fleet) readRevision(ctx context.Context, tx *store.Tx, number int64) (EdgeFleetRevision, error) {
	if number == 0 {
		number = f.revision
	}
	all, err := sealed.List(ctx, tx, f.scanRevision,
		selectRevisions+`content FROM edge_fleet_revision WHERE org = $1 AND fleet = $2 AND number = $3`, f.org, f.name, number)
	if err != nil {
		return EdgeFleetRevision{}, err
	}
	if len(all) == 0 {
		return EdgeFleetRevision{}, errs.E(errs.NotFound, "fleet %s has no such revision; keepmq edge fleet revisions lists them", f.name)
	}
	return all[0], nil
}

// addRevision makes r the newest revision of f, and schedules a check of every device against it.
// The caller has chosen f's phase.
func (s *Service) addRevision(ctx context.Context, tx *store.Tx, a iam.Actor, f *fleet, r EdgeFleetRevision) error {
	author, err := nameOf(ctx, tx, a)
	if err != nil {
		return err
	}
	f.revision++
	f.checked = false
	if err := f.give(ctx, tx, orderRevise); err != nil {
		return err
	}
	if err := f.save(ctx, tx); err != nil {
		return err
	}
	err = sealed.Exec(ctx, tx, `INSERT INTO edge_fleet_revision (org, fleet, number, id, previous, comment, created_by, created_at, content)
		VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9)`, f.org, f.name, f.revision, rand.Text(), r.Previous, r.Comment,
		sealed.RevisionAuthor.Arg(author, f.org, f.name, f.revision), s.Now().UnixMicro(), r.Text)
	if err != nil {
		return err
	}
	_, err = tx.ExecContext(ctx, `DELETE FROM edge_fleet_revision WHERE org = $1 AND fleet = $2 AND number <= $3 AND number <> $4`,
		f.org, f.name, f.revision-keptVersions, r.Previous)
	if err != nil {
		return err
	}
	return dropSkeletons(ctx, tx, f.org)
}

// dropSkeletons deletes the skeletons that no version needs.
func dropSkeletons(ctx context.Context, tx *store.Tx, org auth.OrgID) error {
	return store.Exec(ctx, tx, `DELETE FROM edge_skeleton WHERE org = $1
		AND NOT EXISTS (SELECT 1 FROM edge_version v WHERE v.org = $1 AND v.skeleton = edge_skeleton.id)`, org)
}

// Revisions lists a fleet's revisions without their texts, newest first.
func (s *Service) Revisions(ctx context.Context, a iam.Actor, org auth.OrgID, name string) (all []EdgeFleetRevision, err error) {
	err = s.withFleet(ctx, a, org, name, rbac.DeviceRead, func(ctx context.Context, tx *store.Tx, f fleet) error {
		all, err = sealed.List(ctx, tx, f.scanRevision,
			selectRevisions+`'' FROM edge_fleet_revision WHERE org = $1 AND fleet = $2 ORDER BY number DESC`, org, f.name)
		return err
	})
	return all, err
}

// Revision returns one revision of a fleet or, for 0, the newest.
func (s *Service) Revision(ctx context.Context, a iam.Actor, org auth.OrgID, name string, number int64) (r EdgeFleetRevision, err error) {
	err = s.withFleet(ctx, a, org, name, rbac.DeviceRead, func(ctx context.Context, tx *store.Tx, f fleet) error {
		r, err = f.readRevision(ctx, tx, number)
		return err
	})
	return r, err
}

// A renderer is a parsed template.
type renderer struct {
	*template.Template
	skeletonID string
}

// A rendering is the configuration of one device, without the skeleton.
type rendering struct {
	fills  []string
	stored string // the fills as JSON
	digest string // identifies the whole text
}

func sha(text string) string { return fmt.Sprintf("%x", sha256.Sum256([]byte(text))) }

func (s *Service) parseTemplate(ctx context.Context, org auth.OrgID, text string) (renderer, error) {
	release, err := s.parsing.Take(ctx, org)
	if err != nil {
		return renderer{}, err
	}
	defer release()
	t, err := template.Parse(text)
	if err != nil {
		return renderer{}, err
	}
	return renderer{t, sha(t.Skeleton())}, nil
}

// render is cheap, and fails only for missing or oversized values.
func (r renderer) render(d device, values map[string]string) (rendering, error) {
	fills, err := r.Fill(template.Device{Type: d.typ, ID: d.id, Values: values})
	if err != nil {
		return rendering{}, err
	}
	stored, err := json.Marshal(fills)
	return rendering{fills, string(stored), sha(r.skeletonID + string(stored))[:32]}, err
}

// verdicts holds the error message of each rendering that was parsed, by digest. It is "" for a valid one.
type verdicts map[string]string

// judge parses a rendering, unless known has its verdict, and returns its error message.
func (s *Service) judge(ctx context.Context, org auth.OrgID, r renderer, x rendering, known verdicts) (string, error) {
	if mistake, ok := known[x.digest]; ok {
		return mistake, nil
	}
	release, err := s.parsing.Take(ctx, org)
	if err != nil {
		return "", err
	}
	defer release()
	known[x.digest] = ""
	if _, err := r.Check(x.fills); err != nil {
		known[x.digest] = errs.Message(err)
	}
	return known[x.digest], nil
}
