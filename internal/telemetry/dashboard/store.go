package dashboard

import (
	"context"
	"database/sql"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

// How many dashboards there can be.
const (
	maxPrivate = 30  // of one person in an organisation
	maxShared  = 500 // of an organisation
)

// The audiences of a dashboard.
const (
	Private = "private" // the person who made it
	Groups  = "groups"  // those who reach all devices of one of its groups
	Org     = "org"     // all who may receive events
)

// Sharing says who sees a dashboard.
type Sharing struct {
	Audience string   `json:"audience" enum:"private,groups,org"`
	Groups   []string `json:"groups,omitempty" doc:"For the audience groups."`
}

// A Dashboard is a Definition as one caller sees it.
type Dashboard struct {
	ID         string
	Definition Definition
	Sharing    Sharing
	Version    int64 // counts its changes; 0: it is not stored
	Editable   bool  // the caller may change it

	person        string           // of a private one
	groupsCreated map[string]int64 // of the groups that its panels are bound to
	rebinds       bool             // it is being saved unchanged
}

func noDashboard(id string) error {
	return errs.E(errs.NotFound, "dashboard %.40q not found; keepmq dashboard list shows them", id)
}

// readDashboards returns the dashboards that a condition on the row d selects, oldest first. $1 is org.
func readDashboards(ctx context.Context, tx *store.Tx, org auth.OrgID, condition string, args ...any) ([]Dashboard, error) {
	const query = `SELECT d.id, d.name, d.audience, COALESCE(d.person, ''), d.content, d.version, COALESCE(g.group_id, '')
		FROM dashboard d LEFT JOIN dashboard_group g ON g.org = d.org AND g.dashboard = d.id
		WHERE d.org = $1 AND (%s) ORDER BY d.created_at, d.id, g.group_id`
	var all []Dashboard
	err := store.Each(ctx, tx, func(rows *sql.Rows) error {
		var d Dashboard
		var content, group string
		err := rows.Scan(&d.ID, &d.Definition.Name, &d.Sharing.Audience, &d.person, &content, &d.Version, &group)
		if err != nil {
			return err
		}
		if len(all) == 0 || all[len(all)-1].ID != d.ID {
			stored := storedContent{Definition: &d.Definition}
			if err := json.Unmarshal([]byte(content), &stored); err != nil {
				return err
			}
			d.groupsCreated = stored.GroupsCreated
			all = append(all, d)
		}
		if group != "" {
			sharing := &all[len(all)-1].Sharing
			sharing.Groups = append(sharing.Groups, group)
		}
		return nil
	}, fmt.Sprintf(query, condition), append([]any{org}, args...)...)
	if err != nil {
		return nil, fmt.Errorf("read dashboards: %w", err)
	}
	for i := range all {
		if err := all[i].markGoneGroups(ctx, tx, org); err != nil {
			return nil, err
		}
	}
	return all, nil
}

func readDashboard(ctx context.Context, tx *store.Tx, org auth.OrgID, id string) (Dashboard, error) {
	if auth.CheckName("id", id) != nil {
		return Dashboard{}, noDashboard(id)
	}
	all, err := readDashboards(ctx, tx, org, `d.id = $2`, id)
	if err != nil {
		return Dashboard{}, err
	}
	if len(all) == 0 {
		return Dashboard{}, noDashboard(id)
	}
	return all[0], nil
}

// ConvertPlots converts the lists of plots that were stored before format 9 into definitions.
func ConvertPlots(ctx context.Context, db store.DB) error {
	type list struct{ org, id, name, content string }
	fields := func(x *list) []any { return []any{&x.org, &x.id, &x.name, &x.content} }
	all, err := store.Collect(ctx, db, fields, `SELECT org, id, name, content FROM dashboard WHERE content LIKE '[%'`)
	if err != nil {
		return err
	}
	for _, x := range all {
		var plots []tsdb.Name
		if err := json.Unmarshal([]byte(x.content), &plots); err != nil {
			return err
		}
		d := Definition{Name: x.name}
		for _, plot := range plots {
			d.Panels = append(d.Panels, Panel{Kind: KindSeries, Sources: []PanelSource{{Device: plot.Source, Channel: plot.Channel}}})
		}
		content, err := json.Marshal(d)
		if err != nil {
			return err
		}
		const q = `UPDATE dashboard SET content = $3 WHERE org = $1 AND id = $2 AND content LIKE '[%'`
		if err := db.Update(ctx, func(tx *store.Tx) error { return store.Exec(ctx, tx, q, x.org, x.id, string(content)) }); err != nil {
			return err
		}
	}
	return nil
}

// write stores d, new or changed, if its type and groups exist and there is room.
func (s *Service) write(ctx context.Context, tx *store.Tx, org auth.OrgID, d Dashboard) error {
	if d.Definition.Type != "" {
		if _, err := records.ReadType(ctx, tx, org, d.Definition.Type); err != nil {
			return err
		}
	}
	if err := checkRoom(ctx, tx, org, d); err != nil {
		return err
	}
	bound, err := d.bindGroups(ctx, tx, org)
	if err != nil {
		return err
	}
	content, err := json.Marshal(storedContent{&d.Definition, bound})
	if err != nil {
		return fmt.Errorf("encode dashboard: %w", err)
	}
	const upsert = `INSERT INTO dashboard (org, id, name, type, audience, person, content, version, created_at)
		VALUES ($1, $2, $3, NULLIF($4, ''), $5, NULLIF($6, ''), $7, $8, $9)
		ON CONFLICT (org, id) DO UPDATE SET name = excluded.name, type = excluded.type, audience = excluded.audience,
			person = excluded.person, content = excluded.content, version = excluded.version`
	_, err = tx.ExecContext(ctx, upsert, org, d.ID, d.Definition.Name, d.Definition.Type, d.Sharing.Audience, d.person,
		string(content), d.Version, s.Now().UnixMicro())
	if err != nil {
		return fmt.Errorf("write dashboard: %w", err)
	}
	return writeGroups(ctx, tx, org, d)
}

func writeGroups(ctx context.Context, tx *store.Tx, org auth.OrgID, d Dashboard) error {
	if _, err := tx.ExecContext(ctx, `DELETE FROM dashboard_group WHERE org = $1 AND dashboard = $2`, org, d.ID); err != nil {
		return fmt.Errorf("write dashboard groups: %w", err)
	}
	for _, group := range slices.Compact(slices.Sorted(slices.Values(d.Sharing.Groups))) {
		if _, err := records.ReadGroup(ctx, tx, org, group); err != nil {
			return err
		}
		const insert = `INSERT INTO dashboard_group (org, dashboard, group_id) VALUES ($1, $2, $3)`
		if _, err := tx.ExecContext(ctx, insert, org, d.ID, group); err != nil {
			return fmt.Errorf("write dashboard groups: %w", err)
		}
	}
	return nil
}

func checkRoom(ctx context.Context, tx *store.Tx, org auth.OrgID, d Dashboard) error {
	const count = `SELECT COUNT(*) FROM dashboard WHERE org = $1 AND id <> $2 AND COALESCE(person, '') = $3`
	var others int
	if err := tx.QueryRowContext(ctx, count, org, d.ID, d.person).Scan(&others); err != nil {
		return fmt.Errorf("count dashboards: %w", err)
	}
	if d.person != "" && others >= maxPrivate {
		return errs.E(errs.Exhausted, "you can have %d private dashboards; delete or share one first", maxPrivate)
	}
	if others >= maxShared {
		return errs.E(errs.Exhausted, "an organisation can have %d shared dashboards; delete one first", maxShared)
	}
	return nil
}
