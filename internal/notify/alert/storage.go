package alert

import (
	"context"
	"errors"

	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/storage/corruption"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// RaiseDamage tells each organisation that lost data what it is missing.
func (s *Service) RaiseDamage(ctx context.Context, r corruption.Report) error {
	orgs, err := view[member](store.ForAll(ctx), s.DB, records.AllOrgs+` ORDER BY id`)
	for _, o := range orgs {
		if summary := r.For(string(o.org)); summary != "" {
			err = errors.Join(err, s.Raise(ctx, Alert{Org: o.org, Rule: "storage.damaged", Subject: "file:" + r.File, Summary: summary}))
		}
	}
	return err
}
