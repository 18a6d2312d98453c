package audit

import (
	"context"
	"fmt"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// This file tells who and what occurs in the log of an organisation, or with "" in that of the installation.

// ActorsOfKind returns each actor of one kind once. It is a skip scan, so its cost does not grow with their records.
func ActorsOfKind(ctx context.Context, tx *store.Tx, org auth.OrgID, kind auth.Kind) ([]string, error) {
	const q = `WITH RECURSIVE found(actor) AS (
			SELECT MIN(actor) FROM audit_search WHERE org = $1 AND actor > $2 AND actor < $3
			UNION ALL SELECT (SELECT MIN(s.actor) FROM audit_search s WHERE s.org = $1 AND s.actor > found.actor AND s.actor < $3)
			FROM found WHERE found.actor IS NOT NULL)
		SELECT actor FROM found WHERE actor IS NOT NULL`
	all, err := store.Column[string](ctx, tx, q, org, kind.String()+":", kind.String()+";") // the semicolon follows the colon
	return all, errs.While("list the actors of the audit log", err)
}

// TargetsOf returns each target of an action once. It is only for targets that are not e-mail addresses.
func TargetsOf(ctx context.Context, tx *store.Tx, org auth.OrgID, action string) ([]string, error) {
	const q = `SELECT DISTINCT target || '' FROM audit_search WHERE org = $1 AND action = $2`
	all, err := store.Column[string](ctx, tx, q, org, action)
	return all, errs.While("list the targets of the audit log", err)
}

// HasActor reports whether there is a record by an actor.
func HasActor(ctx context.Context, tx *store.Tx, org auth.OrgID, actor string) (bool, error) {
	found, err := store.Value[bool](ctx, tx, `SELECT EXISTS (SELECT 1 FROM audit_search WHERE org = $1 AND actor = $2)`, org, actor)
	return found, errs.While("search the audit log", err)
}

// HasTarget reports whether there is a record about a target.
func HasTarget(ctx context.Context, tx *store.Tx, org auth.OrgID, target string) (bool, error) {
	const q = `SELECT EXISTS (SELECT 1 FROM audit_search WHERE org = $1 AND target = $2)`
	found, err := store.Value[bool](ctx, tx, q, org, targetTerm(tx, target))
	return found, errs.While("search the audit log", err)
}

// LastDetail returns a text from the details of the latest record of an action on a target, or "" if there is none.
func LastDetail(ctx context.Context, tx *store.Tx, org auth.OrgID, action, target, name string) (string, error) {
	const q = `SELECT seq FROM audit_search WHERE org = $1 AND target = $2 AND action || '' = $3 ORDER BY at DESC, seq DESC LIMIT 1`
	text := ""
	err := eachFound(ctx, tx, func(r Record) error {
		text, _ = r.Detail[name].(string)
		return nil
	}, q, org, targetTerm(tx, target), action)
	if err != nil {
		return "", fmt.Errorf("search the audit log: %w", err)
	}
	return text, nil
}

// EachAbout calls fn with each record of an action on a target, oldest first.
func EachAbout(ctx context.Context, tx *store.Tx, org auth.OrgID, action, target string, fn func(Record) error) error {
	const q = `SELECT seq FROM audit_search WHERE org = $1 AND target = $2 AND action || '' = $3 ORDER BY at, seq`
	return errs.While("search the audit log", eachFound(ctx, tx, fn, q, org, targetTerm(tx, target), action))
}
