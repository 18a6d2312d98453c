package delivery

import (
	"context"
	"fmt"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/registry/registrytest"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/storage/store/dbtest"
)

// A countingDB counts commits.
type countingDB struct {
	store.DB
	commits atomic.Int64
}

func (db *countingDB) Update(ctx context.Context, fn func(*store.Tx) error) error {
	db.commits.Add(1)
	return db.DB.Update(ctx, fn)
}

func TestCountsOfAllJobsShareACommit(t *testing.T) {
	dbtest.OnlySQLite(t, "a simulated clock cannot wait for the network")
	base := registrytest.New(t)
	root := iam.Actor{Principal: auth.Principal{Kind: auth.System, ID: "test"}, Admin: true}
	orgs := []auth.OrgID{"ours00", "theirs"}
	for _, org := range orgs {
		if _, err := base.Registry.Orgs.CreateOrg(t.Context(), root, records.Org{ID: org}); err != nil {
			t.Fatal(err)
		}
	}
	db := &countingDB{DB: base.DB}
	runner := New(Config{DB: db, Log: slog.New(slog.DiscardHandler)})
	var parts []*part
	for i := range 50 {
		key := Key{Org: orgs[i%len(orgs)], ID: fmt.Sprint("job", i)}
		p := runner.newPart(place{Key: key}, false, record{})
		p.local.job = &Job{}
		p.local.count(Counts{Delivered: uint64(i + 1)})
		runner.groups[key] = &group{key: key, job: p.local.job, parts: []*part{p}}
		parts = append(parts, p)
	}
	synctest.Test(t, func(t *testing.T) {
		runner.Maintain(t.Context(), time.Now())
		runner.Maintain(t.Context(), time.Now()) // nothing has changed
	})
	if n := db.commits.Load(); n != 1 {
		t.Errorf("%d commits", n)
	}
	for i, p := range parts {
		stored, err := p.ledger.load(t.Context())
		if err != nil || stored.Delivered != uint64(i+1) {
			t.Errorf("job %d has stored %+v, %v", i, stored.Counts, err)
		}
	}
}
