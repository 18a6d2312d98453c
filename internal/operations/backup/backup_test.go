package backup

import (
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/operations/backup/archive"
	"github.com/keepmq/keepmq/internal/storage/store/sqlite"
)

func TestOverdue(t *testing.T) {
	now := time.Now()
	ago := func(hours int) time.Time { return now.Add(-time.Duration(hours) * time.Hour) }
	for _, c := range []struct {
		p    Place
		want string
	}{
		{Place{Added: ago(25)}, ""},
		{Place{Added: ago(27)}, "no backup"},
		{Place{Added: ago(99), Backups: []time.Time{ago(27), ago(-9000)}}, "no backup"},
		{Place{Added: ago(36 * 24), Backups: []time.Time{ago(50), ago(1)}}, "no drill"},
		{Place{Added: ago(36 * 24), Backups: []time.Time{ago(1)}, Drill: Drill{Time: ago(34 * 24)}}, ""},
		{Place{Added: ago(1), Drill: Drill{now, "damaged"}}, "failed"},
	} {
		if got := c.p.Problem(now); !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%+v: %q, want %q", c.p, got, c.want)
		}
	}
}

func TestNewerBackup(t *testing.T) {
	for _, a := range []about{{Format: 3, Schema: 1}, {Format: 2, Schema: sqlite.Version() + 1}} {
		src := &Source{parts: map[string]*part{archive.Installation: {about: a}}}
		if err := src.Check(2); err == nil || !strings.Contains(err.Error(), "newer KeepMQ") {
			t.Errorf("%+v: %v", a, err)
		}
	}
}
