package artifact

import (
	"context"
	"database/sql"
	"time"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/ota/artifact/blob"
	"github.com/keepmq/keepmq/internal/storage/decision"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// Files returns the files that a restore of an organisation has to bring back, with the
// versions that use each as NAME@VERSION. It leaves out files that the server knew to be damaged.
func Files(ctx context.Context, tx *store.Tx, org auth.OrgID) (map[blob.Ref][]string, error) {
	return FilesSince(ctx, tx, org, time.Time{})
}

// FilesSince is Files for the versions that were pushed at a time or later, be it for the first time or again.
func FilesSince(ctx context.Context, tx *store.Tx, org auth.OrgID, since time.Time) (map[blob.Ref][]string, error) {
	const q = `SELECT name, version, sha256, size FROM artifact
		WHERE org = $1 AND state <> 'deleted' AND reason <> $2 AND (created_at >= $3 OR pushed_again_at >= $3) ORDER BY name, version`
	files := map[blob.Ref][]string{}
	err := store.Each(ctx, tx, func(rows *sql.Rows) error {
		x := Artifact{Org: org}
		if err := rows.Scan(&x.Name, &x.Version, &x.SHA256, &x.Size); err != nil {
			return err
		}
		files[x.ref()] = append(files[x.ref()], x.String())
		return nil
	}, q, org, damaged, since.UnixMicro())
	return files, err
}

// QuarantineLost withdraws the versions whose file a restore could not bring back, until
// they are pushed again. The caller audits the restore.
func QuarantineLost(ctx context.Context, tx *store.Tx, file blob.Ref) error {
	const q = `UPDATE artifact SET state = 'quarantined', reason = $3 WHERE org = $1 AND sha256 = $2 AND state = 'available'`
	if _, err := tx.ExecContext(ctx, q, file.Org, file.SHA256, damaged); err != nil {
		return err
	}
	return outdateOffline(ctx, tx, file.Org)
}

// undeleted is the reason of the quarantine of a version that a restore has brought back.
const undeleted = "it was deleted, and a restore has brought it back"

func describeUndeleted(c decision.Change) string {
	if c.Later.Text("state") != Deleted || c.Restored == nil || c.Restored.Text("state") == Deleted {
		return ""
	}
	return "the artifact " + c.Later.Text("name") + "@" + c.Later.Text("version") + " is back, in quarantine; keepmq artifact release ends that"
}

// repeatVersion keeps a version that was pushed after the backup as a deleted one, so that only the same file can have its number.
func repeatVersion(ctx context.Context, tx *store.Tx, c *decision.Change) error {
	if c.Restored != nil {
		return quarantineAgain(ctx, tx, c)
	}
	later := c.Later
	reason := later.Text("reason")
	switch {
	case later.Text("sha256") == "": // the entry has no more than the state
		return decision.SkipRow
	case reason == damaged:
		reason = ""
	case later.Text("state") == Quarantined:
		reason = wasQuarantined + reason
	}
	const q = `INSERT INTO artifact (org, name, version, size, sha256, sha1, md5, state, reason, maker, created_at)
		VALUES ($1, $2, $3, $4, $5, $6, $7, 'deleted', $8, '', $9)`
	err := store.Exec(ctx, tx, q, c.Org, later.Text("name"), later.Text("version"), later.Number("size"),
		later.Text("sha256"), later.Text("sha1"), later.Text("md5"), reason, later.Number("created_at"))
	if err != nil {
		return err
	}
	return decision.SkipRow
}

// quarantineAgain withdraws a restored version that somebody has quarantined or deleted since. A file's damage is not restored.
func quarantineAgain(ctx context.Context, tx *store.Tx, c *decision.Change) error {
	state, reason := Artifact{State: c.Later.Text("state"), Reason: c.Later.Text("reason")}.quarantine()
	if state != Quarantined || reason == damaged || c.Restored.Text("state") != Available {
		return decision.SkipRow
	}
	c.Later["state"], c.Later["reason"] = state, reason
	return outdateOffline(ctx, tx, auth.OrgID(c.Org))
}

// quarantine returns the state and reason that x has or, if it is deleted, gets in a restore.
func (x Artifact) quarantine() (state, reason string) {
	if x.State != Deleted {
		return x.State, x.Reason
	}
	if state, reason := x.revived(); state == Quarantined {
		return state, reason
	}
	return Quarantined, undeleted
}

func outdateOffline(ctx context.Context, tx *store.Tx, org auth.OrgID) error {
	restoredNow := func(auth.OrgID) time.Time { return time.Now() }
	offline := &Service{Config: Config{Now: time.Now, Restored: restoredNow}}
	return offline.outdate(ctx, tx, org)
}
