// Package alarm watches readings for conditions, and tells people and programs.
//
// An alarm is stored in one transaction with its alert, which goes out by e-mail and
// webhook. So it rings once, also across a restart. Each change of its state is
// then published over MQTT, at least once.
package alarm

import (
	"context"
	"log/slog"
	"strings"
	"sync"
	"time"

	"github.com/keepmq/keepmq/internal/alert"
	"github.com/keepmq/keepmq/internal/auth"
	"github.com/keepmq/keepmq/internal/clip"
	"github.com/keepmq/keepmq/internal/engine"
	"github.com/keepmq/keepmq/internal/errs"
	"github.com/keepmq/keepmq/internal/history"
	"github.com/keepmq/keepmq/internal/permission"
	"github.com/keepmq/keepmq/internal/registry"
	"github.com/keepmq/keepmq/internal/store"
)

// The states of an alarm. The first two stand.
const (
	Active       = "active"
	Acknowledged = "acknowledged"
	Cleared      = "cleared"
)

// A Config is what a Service works with. All fields are required.
type Config struct {
	DB       store.DB
	Registry *registry.Registry
	History  *history.Service
	Engine   engine.Engine
	Alerts   *alert.Service
	Log      *slog.Logger
}

// A Service is the alarms of all organisations. It is safe for concurrent use.
type Service struct {
	Config
	boards  sync.Map      // auth.OrgID to *board
	changed chan struct{} // something is to be published
}

// New returns a Service, which needs Run.
func New(c Config) *Service { return &Service{Config: c, changed: make(chan struct{}, 1)} }

// An Alarm is one time that a rule was met by one source. Its JSON is the API's and MQTT's.
type Alarm struct {
	ID             string    `json:"id"`
	Rule           string    `json:"rule" doc:"The name of the rule."`
	Source         string    `json:"device" doc:"TYPE:ID, or a topic."`
	Severity       string    `json:"severity" enum:"low,medium,high"`
	Summary        string    `json:"summary"`
	State          string    `json:"state" enum:"active,acknowledged,cleared"`
	Raised         time.Time `json:"raised"`
	Cleared        time.Time `json:"cleared,omitzero"`
	Acknowledged   time.Time `json:"acknowledged,omitzero"`
	AcknowledgedBy string    `json:"acknowledged_by,omitempty"`
	Comment        string    `json:"comment,omitempty"`

	org       auth.OrgID
	published string
	reading   int64
}

const columns = `org, id, rule, source, severity, summary, state, published, raised_at, cleared_at, reading_at, acked_at, acked_by, comment`

func queryAlarms(ctx context.Context, tx *store.Tx, query string, args ...any) (all []Alarm, err error) {
	rows, err := tx.QueryContext(ctx, query, args...)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	for rows.Next() {
		var a Alarm
		var raised, cleared, acked int64
		if err := rows.Scan(&a.org, &a.ID, &a.Rule, &a.Source, &a.Severity, &a.Summary, &a.State, &a.published, &raised, &cleared, &a.reading, &acked, &a.AcknowledgedBy, &a.Comment); err != nil {
			return nil, err
		}
		a.Raised, a.Cleared, a.Acknowledged = timeOf(raised), timeOf(cleared), timeOf(acked)
		all = append(all, a)
	}
	return all, rows.Err()
}

func timeOf(micros int64) time.Time {
	if micros == 0 {
		return time.Time{}
	}
	return time.UnixMicro(micros).UTC()
}

func (s *Service) selectAlarms(ctx context.Context, where string, args ...any) (all []Alarm, err error) {
	err = s.DB.View(ctx, func(tx *store.Tx) error {
		all, err = queryAlarms(ctx, tx, `SELECT `+columns+` FROM alarm WHERE `+where, args...)
		return err
	})
	return all, err
}

// alert returns the alert that goes with a.
func (a Alarm) alert() alert.Alert {
	x := map[string]alert.Alert{"low": {Rule: "alarm.low"}, "medium": {Rule: "alarm.medium"}, "high": {Rule: "alarm.high"}}[a.Severity]
	x.Org, x.Subject, x.Summary = a.org, a.Rule+": "+a.Source, a.Summary+" To acknowledge: keepmq alarm ack "+a.ID
	return x
}

// List returns the standing alarms and then, if asked, the cleared ones, each newest first.
// A caller who is limited to resource groups gets those of the devices in them.
func (s *Service) List(ctx context.Context, a registry.Actor, org auth.OrgID, cleared bool, limit int) ([]Alarm, error) {
	ctx, reach, err := s.Registry.Reach(ctx, a, org, permission.AlertRead)
	if err != nil {
		return nil, err
	}
	readings, err := s.receivable(ctx, a, org)
	if err != nil {
		return nil, err
	}
	within, args := withinReach(reach, org, cleared, limit)
	all, err := s.selectAlarms(ctx, `org = $1 AND (cleared_at = 0 OR $2) AND `+within+` ORDER BY cleared_at <> 0, raised_at DESC LIMIT $3`, args...)
	if err != nil {
		return nil, err
	}
	for i := range all {
		all[i].redact(readings)
	}
	return all, nil
}

// Acknowledge notes that somebody has seen an alarm. It stands until its condition ends.
func (s *Service) Acknowledge(ctx context.Context, a registry.Actor, org auth.OrgID, id, comment string) (x Alarm, err error) {
	ctx, reach, err := s.Registry.Reach(ctx, a, org, permission.AlertWrite)
	if err != nil {
		return x, err
	}
	if !clip.IsLine(comment, 500) || !clip.IsLine(id, 100) {
		return x, errs.E(errs.Invalid, "the comment must be one line of at most 500 characters, without control characters")
	}
	readings, err := s.receivable(ctx, a, org)
	if err != nil {
		return x, err
	}
	within, args := withinReach(reach, org, strings.ToLower(id), time.Now().UnixMicro(), a.Principal.String(), comment)
	err = s.DB.Update(ctx, func(tx *store.Tx) error {
		all, err := queryAlarms(ctx, tx, `UPDATE alarm SET acked_at = $3, acked_by = $4, comment = CASE WHEN $5 = '' THEN comment ELSE $5 END,
			state = CASE WHEN cleared_at = 0 THEN 'acknowledged' ELSE state END WHERE org = $1 AND id = $2 AND `+within+` RETURNING `+columns, args...)
		if err != nil {
			return err
		}
		if len(all) == 0 {
			return errs.E(errs.NotFound, "alarm %.40q not found; keepmq alarm list shows the IDs", id)
		}
		if x = all[0]; x.State == Acknowledged {
			if err := s.Alerts.Follow(ctx, tx, x.alert(), alert.Acknowledged); err != nil {
				return err
			}
		}
		tx.OnCommit(s.wake)
		return a.Record(ctx, tx, org, "alarm.acknowledge", x.ID, map[string]any{"rule": x.Rule, "comment": comment})
	})
	if err != nil {
		return Alarm{}, err
	}
	x.redact(readings)
	if comment == "" && !s.mayRead(ctx, a, x) {
		x.Comment = "" // somebody else wrote it
	}
	return x, nil
}
