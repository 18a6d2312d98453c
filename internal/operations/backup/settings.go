package backup

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/operations/backup/archive"
	"github.com/keepmq/keepmq/internal/operations/backup/place"
	"github.com/keepmq/keepmq/internal/storage/store"
)

const settingsPurpose = "backup settings"

// A Retention says which backups stay.
type Retention = archive.Retention

// A Status is the settings of backups, and their results.
type Status struct {
	Recipient string // the operator's public key
	Keep      archive.Retention
	Places    []Place
}

// A Place is where backups go, without its credentials.
type Place struct {
	Address string
	Added   time.Time
	Backups []time.Time // oldest first
	Bytes   int64       // in the last backup
	Written int64       // by the last backup
	Error   string      // of the last attempt
	Drill   Drill       // the last one
	Pending []string    `json:"-"` // deleted organisations that may still be readable here

	Formats archive.Formats `json:",omitempty"` // of Backups

	Damaged    []time.Time // those of Backups that cannot be restored whole
	Verified   time.Time   // when the last check of everything in the place ended
	PruneError string      // why the last backup could not delete old ones
	Locked     int         // objects that the last backup would have deleted but for Object Lock
	LeftOut    string      // the links in the data folder that the last backup did not follow
	Revived    []string    // organisations that the last backup left out, because the place has marked them as deleted

	JournalError  string    // why the latest decisions are not here
	JournalFailed time.Time `json:",omitzero"` // since when they are not

	Recovered   string // what was changed in the settings, because a place had seen later decisions
	RecoveredAt time.Time

	OnDataDisk bool `json:"-"` // only Status sets it
}

// setBackups replaces the list of backups.
func (p *Place) setBackups(times []time.Time) {
	p.Backups = times
	p.Damaged = slices.DeleteFunc(p.Damaged, func(t time.Time) bool { return !slices.ContainsFunc(times, t.Equal) })
}

// Last returns the time of the last backup, or zero. It skips those that a wrong
// clock dated in the future, which would otherwise stop the schedule.
func (p Place) Last() time.Time {
	for _, t := range slices.Backward(p.Backups) {
		if !archive.InFuture(t, time.Now()) {
			return t
		}
	}
	return time.Time{}
}

// LastRelease returns the number of the release that made the last backup, or "" if that is not known.
func (p Place) LastRelease() string { return p.Formats.Releases([]time.Time{p.Last()})[0] }

// A Drill is the result of a trial restore.
type Drill struct {
	Time  time.Time
	Error string
}

// settings is the stored form of a Status.
type settings struct {
	Recipient string
	Keep      archive.Retention
	Targets   []*target

	// See decisions.
	KeyAt, KeepAt int64
	Forgotten     map[string]int64
	LaterKey      string // the fingerprint of the key that a place has seen last; Recipient is used only if it matches

	KnownUpTo int64 // in a restored server: the highest stamp of the original's journal that it has, or whose loss was accepted

	RestoredUpTo int64 // in a restored server: the highest stamp of its journal when the restore ended
}

type target struct {
	Place
	Access   place.Access
	Tokens   []string // the place shows one of these, unless another server wrote there
	Shredded []string

	Recipient string // the key of the last backup; empty if an earlier release made it and the key is unchanged
	ChosenAt  int64  // when the operator last named this place; see settings.stamp
	Published []byte // the MAC of the decisions in the place

	Journal  []journalFile // oldest first
	Replaced []string      // files of the journal that are to be deleted once Journal is up to date

	ScrubAfter string // where the scheduled check goes on
}

func (set *settings) find(address string) (*target, error) {
	for _, t := range set.Targets {
		if t.Address == address {
			return t, nil
		}
	}
	return nil, errs.E(errs.NotFound, "that is not a place of this server; keepmq backup list shows them")
}

// setKey sets the key for later backups, or none.
func (set *settings) setKey(recipient string) {
	for _, t := range set.Targets {
		if t.Recipient == "" {
			t.Recipient = set.Recipient
		}
	}
	set.Recipient, set.KeyAt, set.LaterKey = recipient, set.stamp(), ""
}

func (s Stores) read(ctx context.Context, tx *store.Tx) (*settings, error) {
	set := &settings{Keep: archive.Retention{Days: 7, Weeks: 4, Months: 12}}
	sealed, err := store.Column[[]byte](ctx, tx, `SELECT state FROM backup_setting`)
	if err != nil || len(sealed) == 0 {
		return set, err
	}
	plain, err := s.Ring.Open(settingsPurpose, sealed[0])
	if err = errors.Join(err, json.Unmarshal(plain, set)); err != nil {
		return nil, errs.While("read backup settings", err)
	}
	deleted, err := records.RetiredOrgs(ctx, tx)
	for _, t := range set.Targets {
		slices.Sort(t.Shredded)
		for _, org := range deleted {
			if _, done := slices.BinarySearch(t.Shredded, org); !done {
				t.Pending = append(t.Pending, org)
			}
		}
	}
	return set, err
}

func (s Stores) settings(ctx context.Context) (*settings, error) {
	return store.Read(store.ForAll(ctx), s.DB, func(tx *store.Tx) (*settings, error) {
		return s.read(ctx, tx)
	})
}

// change edits the settings in a transaction. edit may run more than once.
func (s Stores) change(ctx context.Context, edit func(*store.Tx, *settings) error) error {
	return s.DB.Update(store.ForAll(ctx), func(tx *store.Tx) error {
		set, err := s.read(ctx, tx)
		if err == nil {
			err = edit(tx, set)
		}
		if err != nil {
			return err
		}
		state, err := json.Marshal(set)
		if err == nil {
			state, err = s.Ring.Seal(settingsPurpose, state)
		}
		if err == nil {
			_, err = tx.ExecContext(ctx, `INSERT INTO backup_setting (id, state) VALUES (1, $1) ON CONFLICT (id) DO UPDATE SET state = excluded.state`, state)
		}
		return err
	})
}

// note edits a place, and writes an audit record unless action is empty.
func (s *Service) note(ctx context.Context, a iam.Actor, address, action string, detail map[string]any, edit func(*target)) error {
	return s.change(ctx, func(tx *store.Tx, set *settings) error {
		t, err := set.find(address)
		if err != nil {
			return err
		}
		edit(t)
		if action == "" {
			return nil
		}
		return a.Record(ctx, tx, "", action, address, detail)
	})
}

// Status returns the settings and the last results. It contacts no place.
func (s *Service) Status(ctx context.Context, a iam.Actor) (Status, error) {
	if err := a.MayAdminister(); err != nil {
		return Status{}, err
	}
	set, err := s.settings(ctx)
	if err != nil {
		return Status{}, err
	}
	out := Status{Recipient: set.Recipient, Keep: set.Keep}
	for _, t := range set.Targets {
		t.OnDataDisk = s.onDataDisk(t.Address)
		if t.awaitsTakeOver() {
			t.JournalError = notTakenOver
		}
		out.Places = append(out.Places, t.Place)
	}
	return out, nil
}

// LastBackups returns the time of the last backup in each place, which is zero if it has none. It checks no permission.
func (s *Service) LastBackups(ctx context.Context) ([]time.Time, error) {
	set, err := s.settings(ctx)
	if err != nil {
		return nil, err
	}
	var all []time.Time
	for _, t := range set.Targets {
		all = append(all, t.Last())
	}
	return all, nil
}

// decide is change for the operator's decisions, which go to the places at once.
func (s *Service) decide(ctx context.Context, edit func(*store.Tx, *settings) error) error {
	defer s.chosen.Notify()
	return s.change(ctx, edit)
}

// SetKey sets the public key for later backups. Its owner can read every key of the server.
func (s *Service) SetKey(ctx context.Context, a iam.Actor, recipient string, replace bool) error {
	if err := s.Registry.People.MayTakeKeys(ctx, a); err != nil {
		return err
	}
	if _, err := archive.ParseRecipient(recipient); err != nil {
		return errs.E(errs.Invalid, "%v", err)
	}
	return s.decide(ctx, func(tx *store.Tx, set *settings) error {
		if set.Recipient != "" && !replace {
			return errs.E(errs.Conflict, "the server has a backup key; add --replace for a new one, and keep the old one for earlier backups")
		}
		set.setKey(recipient)
		return a.Record(ctx, tx, "", "backup.key", "backups", map[string]any{"recipient": recipient})
	})
}

// RevokeKey stops backups until another key is set, unless that has happened already.
func (s *Service) RevokeKey(ctx context.Context, a iam.Actor, recipient string) error {
	if err := s.Registry.People.MayTakeKeys(ctx, a); err != nil {
		return err
	}
	return s.decide(ctx, func(tx *store.Tx, set *settings) error {
		if set.Recipient != recipient {
			return errs.E(errs.NotFound, "that is not the server's backup key")
		}
		set.setKey("")
		return a.Record(ctx, tx, "", "backup.revoke", "backups", map[string]any{"recipient": recipient})
	})
}

// Uses reports whether later backups go to the place with this address, or are encrypted to this public key.
func (s *Service) Uses(ctx context.Context, tx *store.Tx, addressOrKey string) (bool, error) {
	set, err := s.read(ctx, tx)
	if err != nil {
		return false, err
	}
	_, unknown := set.find(addressOrKey)
	return unknown == nil || set.Recipient == addressOrKey, nil
}

// SetRetention sets which backups stay when the next one is made.
func (s *Service) SetRetention(ctx context.Context, a iam.Actor, r archive.Retention) error {
	if err := s.Registry.People.MayTakeKeys(ctx, a); err != nil {
		return err
	}
	return s.decide(ctx, func(tx *store.Tx, set *settings) error {
		set.Keep, set.KeepAt = r, set.stamp()
		return a.Record(ctx, tx, "", "backup.retention", "backups", retentionDetail(r))
	})
}

func retentionDetail(r archive.Retention) map[string]any {
	return map[string]any{"days": r.Days, "weeks": r.Weeks, "months": r.Months, "forever": r.Forever}
}

// Forget stops using a place, and leaves its backups there.
func (s *Service) Forget(ctx context.Context, a iam.Actor, address string) error {
	if err := s.Registry.People.MayTakeKeys(ctx, a); err != nil {
		return err
	}
	return s.decide(ctx, func(tx *store.Tx, set *settings) error {
		t, err := set.find(address)
		if err != nil {
			return err
		}
		set.markForgotten(s.fingerprint(address), set.stamp())
		set.Targets = slices.DeleteFunc(set.Targets, func(x *target) bool { return x == t })
		tx.Raise(store.Urgent) // the place may belong to an attacker
		return a.Record(ctx, tx, "", "backup.forget", address, map[string]any{"pending_deletions": len(t.Pending)})
	})
}

// NoteDrill records a drill, which ran where the private key is. An empty failure means it passed.
func (s *Service) NoteDrill(ctx context.Context, a iam.Actor, address, failure string) error {
	if err := a.MayAdminister(); err != nil {
		return err
	}
	err := s.note(ctx, a, address, "backup.drill", map[string]any{"passed": failure == ""}, func(t *target) { t.Drill = Drill{time.Now(), failure} })
	if err == nil && failure != "" {
		s.warn(ctx, address, overdue(drillFailed))
	}
	return err
}
