package incident

import (
	"context"
	"database/sql"
	"errors"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/iam/containment"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/incident/exposure"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// maxSteps is roughly how many steps are planned at a time.
const maxSteps = 1000

// Measures says how far containment goes. The zero value locks and revokes.
type Measures struct {
	LockOnly bool     `json:"lock_only,omitempty" doc:"Lock and disable, but revoke nothing."`
	Replace  bool     `json:"replace,omitempty" doc:"Issue a replacement for the incident's credential, then lift its lock."`
	Spare    []string `json:"spare,omitempty" maxItems:"1000" doc:"Credentials to leave alone, as the plan names them."`
	DryRun   bool     `json:"dry_run,omitempty" doc:"Only return the plan."`
}

// plan returns the steps that remain, given those taken. It locks everything before it
// revokes anything, and replaces last. more says that the list was cut.
func (s *Service) plan(ctx context.Context, x Incident, m Measures, taken []Step) (all []Step, more bool, err error) {
	lineages, err := s.Reach.Follow(ctx, x.Org, x.Credential, s.exposed(x))
	if err != nil {
		return nil, false, err
	}
	exposed, err := s.withUsers(ctx, x.Org, lineages[0].Credentials)
	if err != nil {
		return nil, false, err
	}
	for _, name := range m.Spare {
		if !slices.ContainsFunc(exposed, func(e exposure.Exposure) bool { return e.Credential == name }) {
			return nil, false, errs.E(errs.Invalid, "spare: %q is not part of this incident; name it as the plan does", safetext.Printable(name, 100))
		}
	}
	done := map[[2]string]bool{}
	for _, step := range taken {
		done[[2]string{step.Action, step.Credential}] = step.State != Undone
	}
	err = s.DB.View(scoped(ctx, x.Org), func(tx *store.Tx) error {
		all = nil
		for i, e := range exposed {
			if more = len(all) >= maxSteps; more {
				break
			}
			if slices.Contains(m.Spare, e.Credential) || done[[2]string{unlock, e.Credential}] {
				continue
			}
			st, err := s.credentialState(ctx, tx, x.Org, e.Credential)
			if err != nil {
				return err
			}
			st.leads = e.Credential == x.Credential && e.Credential == x.Lead
			st.certified = done[[2]string{revokeCertificates, e.Credential}]
			for _, action := range st.actions(m, i == 0) {
				// These can be reversed by hand, so their present state decides.
				reversible := slices.Contains([]string{lock, disable, quarantine, stopBackups, revokeBackupKey}, action)
				if !done[[2]string{action, e.Credential}] || reversible {
					step := newStep(action, e.Credential)
					if action == disable && st.way.Loss != "" {
						step.Text += ", and drop " + st.way.Loss
					}
					all = append(all, step)
				}
			}
		}
		return nil
	})
	for _, l := range lineages[1:] {
		if l.Derived > 0 {
			all = append(all, newStep(delegate, "org:"+string(l.Org)))
		}
	}
	slices.SortStableFunc(all, func(a, b Step) int { return actions[a.Action].order - actions[b.Action].order })
	return all, more, outage.Wrap(err)
}

// A credentialState is the present state of a credential.
type credentialState struct {
	kind                    string
	way                     containment.Way // zero for a kind that has none
	everywhere              bool            // the incident is the operator's
	leads                   bool            // the credential is an administrator's, who leads the incident about it
	exists, enabled, locked bool
	certificates, certified bool // it has valid certificates; it had some that this incident revoked
	outside                 bool // it can also sign in with something that KeepMQ did not issue
}

func (s *Service) credentialState(ctx context.Context, tx *store.Tx, org auth.OrgID, credential string) (credentialState, error) {
	kind, id, _ := strings.Cut(credential, ":")
	st := credentialState{kind: kind, way: s.ways[kind], everywhere: org == "", exists: true}
	if st.way.Open != nil {
		var err error
		st.enabled, err = st.way.Open(ctx, tx, org, id)
		if errors.Is(err, sql.ErrNoRows) {
			return credentialState{}, nil
		}
		return st, err
	}
	if kind == "backup-place" || kind == "backup-key" {
		var err error
		st.enabled, err = s.Backups.Uses(ctx, tx, id)
		return st, err
	}
	if records.EnabledQuery(kind) == "" {
		return st, nil
	}
	typ, device, args := "", "", []any{org, id}
	if kind == "device" {
		typ, device, _ = strings.Cut(id, ":")
		args = []any{org, typ, device}
	}
	switch err := tx.QueryRowContext(ctx, records.EnabledQuery(kind), args...).Scan(&st.enabled); {
	case errors.Is(err, sql.ErrNoRows):
		return credentialState{}, nil
	case err != nil:
		return st, err
	}
	var err error
	st.certificates, st.outside, err = records.OtherProofs(ctx, tx, org, records.DeviceName{Type: typ, ID: device})
	if err != nil {
		return st, err
	}
	st.locked, err = records.LockedFor(ctx, tx, org, containment.Reason, credential, "gateway:"+id)
	return st, err
}

// actions decides what to do with one credential. Derived ones are disabled, not locked,
// because there may be more of them than an organisation can have locks.
func (st credentialState) actions(m Measures, root bool) (all []string) {
	add := func(action string, when bool) {
		if when && st.exists {
			all = append(all, action)
		}
	}
	switch st.kind {
	case "person":
		add(endSessions, st.leads)
		add(lock, !st.leads && !st.locked)
		add(disable, !st.leads && st.everywhere && st.enabled)
		add(password, root)
	case "device", "application", "user":
		add(lock, root && !st.locked)
		add(disable, !root && st.enabled)
		add(revokeToken, !m.LockOnly)
		add(revokeCertificates, !m.LockOnly && st.certificates)
		renew := root && m.Replace
		add(replace, renew)
		add(enrol, renew && (st.certificates || st.certified))
		add(unlock, renew && !st.outside)
		add(outside, root && st.outside)
	case "artifact":
		add(quarantine, st.enabled)
		add(review, st.way.Review)
	case "backup-place":
		add(stopBackups, st.enabled && !m.LockOnly)
		add(review, st.enabled && m.LockOnly)
	case "backup-key":
		add(revokeBackupKey, st.enabled && !m.LockOnly)
		add(review, st.enabled && m.LockOnly)
		add(renewKeys, true)
	case "key-service":
		add(checkKeyService, true)
	case "export":
		add(disclosed, true)
	default:
		final := st.enabled && st.way.Cancel != nil
		add(disable, st.enabled && st.way.SetDisabled != nil)
		add(cancel, final && !m.LockOnly)
		add(review, final && m.LockOnly || st.way.Review || st.way.Open == nil)
	}
	return all
}
