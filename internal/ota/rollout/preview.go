package rollout

import (
	"context"
	"errors"
	"strings"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// maxExamples is how many devices a preview names.
const maxExamples = 20

// A Preview says what a plan would do if it were started now. Its JSON is the API's.
type Preview struct {
	Artifact string   `json:"artifact" doc:"As NAME@VERSION."`
	Total    int      `json:"total" doc:"How many devices the plan chooses."`
	Current  int      `json:"current" doc:"How many of them are known to run this version. They are left alone."`
	Phases   []int    `json:"phase_devices" doc:"How many devices would be updated by the end of each phase."`
	Examples []string `json:"examples" doc:"Up to 20 of the devices to update, as TYPE:ID."`
}

// errPreviewed undoes the transaction of a preview.
var errPreviewed = errors.New("the rollout was only previewed")

// Preview takes the steps of Start and undoes them, so it refuses what Start would refuse.
func (s *Service) Preview(ctx context.Context, a iam.Actor, org auth.OrgID, p Plan) (Preview, error) {
	if err := s.may(ctx, a, org, rbac.DeviceManage); err != nil {
		return Preview{}, err
	}
	r, err := s.draft(a, org, p)
	if err != nil {
		return Preview{}, err
	}
	first, err := s.selectFirst(ctx, a, &r)
	if err != nil {
		return Preview{}, err
	}
	var examples []string
	err = s.DB.Update(store.ForOrg(ctx, string(org)), func(tx *store.Tx) error {
		if err := s.prepare(ctx, tx, &r, first); err != nil {
			return err
		}
		const q = `SELECT type || ':' || device FROM rollout_device WHERE org = $1 AND rollout = $2 AND state = 'waiting' ORDER BY type, device LIMIT $3`
		examples, err = store.Column[string](ctx, tx, q, org, r.ID, maxExamples)
		if err != nil {
			return err
		}
		return errPreviewed
	})
	if !errors.Is(err, errPreviewed) {
		return Preview{}, outage.Wrap(err)
	}
	if r.Choosing {
		if err := s.countChoice(ctx, &r); err != nil {
			return Preview{}, err
		}
	}
	return Preview{
		Artifact: r.Plan.Artifact,
		Total:    r.Total,
		Current:  r.Devices[Current],
		Phases:   r.Phases,
		Examples: append([]string{}, examples...),
	}, nil
}

// countChoice fills in the counts that r would have with all of its devices, without writing.
func (s *Service) countChoice(ctx context.Context, r *Rollout) error {
	r.Total, r.Devices[Current] = 0, 0
	for at := new(choice); at != nil; {
		names, next, err := s.selectNext(ctx, *r, *at)
		if err != nil {
			return err
		}
		for _, some := range listsOf(names) {
			q := iam.Statement{Args: []any{r.org, some.typ, r.name, bare(r.version)}}
			query := `SELECT ` + runsVersion + ` FROM ` + enabledWithVersion(&q, some) + ` WHERE TRUE`
			if at.Group > 0 { // those of the groups before have been counted
				var before []string
				for _, group := range r.Plan.Groups[:at.Group] {
					before = append(before, q.Arg(group))
				}
				query += ` AND NOT EXISTS (` + records.ListedInAny(strings.Join(before, ", ")) + ` AND type = d.type AND device = d.id)`
			}
			haveVersion, err := store.Column[bool](iam.ForOrg(ctx, r.org), s.DB, query, q.Args...)
			if err != nil {
				return outage.Wrap(err)
			}
			for _, has := range haveVersion {
				r.Total++
				if has && !r.Plan.Force {
					r.Devices[Current]++
				}
			}
		}
		at = next
	}
	r.Phases = Schedule{r.terms}.Sizes(r.Total - r.Devices[Current])
	return nil
}
