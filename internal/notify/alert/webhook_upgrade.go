package alert

import (
	"context"
	"errors"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/notify/webhook"
	"github.com/keepmq/keepmq/internal/storage/audit"
	"github.com/keepmq/keepmq/internal/storage/keyring"
	"github.com/keepmq/keepmq/internal/storage/sealed"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// SealOldURLs seals the URLs of webhooks that were stored in the clear, before format 13. If one organisation's
// key is damaged, the URLs of the others are still sealed.
func SealOldURLs(ctx context.Context, db store.DB, ring *keyring.Ring) error {
	ctx = store.ForAll(ctx)
	old, err := view[Contact](ctx, db, `SELECT `+contactColumns+` FROM contact WHERE sealed_url = '' AND url <> ''`)
	if err != nil {
		return err
	}
	var failures []error
	for _, h := range old {
		failures = append(failures, sealOldURL(ctx, db, ring, h))
	}
	return errs.While("seal the URLs of webhooks", errors.Join(failures...))
}

func sealOldURL(ctx context.Context, db store.DB, ring *keyring.Ring, h Contact) error {
	sealer, err := ring.Sealer(ctx, h.Org)
	if err != nil {
		return err
	}
	h.sealURL(h.clearURL, sealer)
	return db.Update(ctx, func(tx *store.Tx) error {
		const q = `UPDATE contact SET url = $3, sealed_url = $4 WHERE org = $1 AND id = $2 AND sealed_url = ''`
		if _, err := tx.ExecContext(ctx, q, h.Org, h.ID, h.URL, h.sealedURL); err != nil {
			return err
		}
		return sealed.NoteClearURL(ctx, tx)
	})
}

// RedactOldURLs removes the secret part of webhooks' URLs from the audit records that have it.
func RedactOldURLs(ctx context.Context, log *audit.Log) error {
	return log.Redact(ctx, audit.Redaction{Person: "webhook addresses", Terms: []string{`"webhook.`}, Edit: func(r *audit.Record) {
		address, has := r.Detail["url"].(string)
		if has && strings.HasPrefix(r.Action, "webhook.") {
			r.Detail["url"] = webhook.ShownURL(address)
		}
	}})
}
