package embedded_test

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/keepmq/keepmq/internal/base/testtier"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
	"github.com/keepmq/keepmq/internal/storage/corruption"
	"github.com/keepmq/keepmq/internal/storage/engine"
	"github.com/keepmq/keepmq/internal/storage/engine/embedded"
)

var (
	damageSeed   = flag.Uint64("damage.seed", 1, "seed of the damage tests")
	damagePlaces = flag.Int("damage.places", 5, "places in each file that get each kind of damage")
)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// A promise is a message that a client must get; without a client it is retained.
type promise struct {
	org             auth.OrgID
	client, payload string
}

// A specimen is the disk of a killed engine, and what that engine acknowledged.
type specimen struct {
	fs    *vfs.MemFS
	acked map[promise][2]time.Time // when it was sent and acknowledged
}

var specimenOrgs = []auth.OrgID{"a", "b", "idle"}

// killed returns the disk as kill -9 leaves it.
func killed(fs *vfs.MemFS) *vfs.MemFS {
	return fs.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 100, RNG: rand.New(rand.NewPCG(0, 0))})
}

func hold(t *testing.T, e *embedded.Engine, org auth.OrgID, client string, clean bool) engine.Session {
	t.Helper()
	who := id(client)
	who.Owner.Org = org
	c, err := e.Claim(t.Context(), engine.Claim{ID: who, Clean: clean, Expiry: time.Hour, Queue: 10_000, Sink: &quiet{}})
	must(t, err)
	return c.Session
}

// newSpecimen writes two rounds: the first ends up in tables, the second in logs.
// The organisation "idle" writes only in the first.
func newSpecimen(t *testing.T, r *rand.Rand) specimen {
	s := specimen{fs: vfs.NewCrashableMem(), acked: map[promise][2]time.Time{}}
	e, err := embedded.Open(t.Context(), options(s.fs))
	must(t, err)
	defer e.Close()
	for run, orgs := range [][]auth.OrgID{specimenOrgs, specimenOrgs[:2]} {
		for _, org := range orgs {
			subscribe(t, hold(t, e, org, "all", false), "#", 2)
			subscribe(t, hold(t, e, org, "some", false), "shared/#", 1)
		}
		for burst := range 40 + run*90 {
			org := orgs[r.IntN(len(orgs))]
			if burst%10 == 0 { // sessions that end leave deletions behind
				subscribe(t, hold(t, e, org, "brief", true), "shared/#", 1)
			}
			var done sync.WaitGroup
			var made []promise
			sent := time.Now()
			for i := range 1 + r.IntN(12) {
				name := fmt.Sprintf("%s/%d/%d/%d", []string{"own", "own", "shared"}[r.IntN(3)], run, burst, i)
				m := msg(t, name, name+strings.Repeat(".", r.IntN(1200)), byte(1+r.IntN(5)/4))
				m.Org, m.Retain = org, r.IntN(10) == 0
				if r.IntN(10) == 0 {
					m.Expires = sent.Add(time.Hour)
				}
				for client, gets := range map[string]bool{"all": true, "some": name[0] == 's', "": m.Retain} {
					if gets {
						made = append(made, promise{org, client, string(m.Payload)})
					}
				}
				done.Add(1)
				e.Publish(t.Context(), m, func(err error) {
					if err != nil {
						t.Error(err)
					}
					done.Done()
				})
			}
			done.Wait()
			for _, p := range made {
				s.acked[p] = [2]time.Time{sent, time.Now()}
			}
		}
		if run == 0 {
			must(t, e.Flush())
		}
	}
	s.fs = killed(s.fs)
	return s
}

func (s specimen) files(t *testing.T, part string) []string {
	names, err := s.fs.List("data")
	must(t, err)
	slices.Sort(names)
	return slices.DeleteFunc(names, func(n string) bool { return !strings.Contains(n, part) })
}

func readFile(t *testing.T, fs vfs.FS, name string) []byte {
	t.Helper()
	f, err := fs.Open("data/" + name)
	must(t, err)
	defer f.Close()
	b, err := io.ReadAll(f)
	must(t, err)
	return b
}

// with returns a copy of the disk in which one file is changed or, with nil, missing.
func (s specimen) with(t *testing.T, name string, b []byte) *vfs.MemFS {
	fs := killed(s.fs)
	must(t, fs.Remove("data/"+name))
	if b != nil {
		f, err := fs.Create("data/"+name, vfs.WriteCategoryUnspecified)
		must(t, err)
		_, err = f.WriteAt(b, 0)
		must(t, errors.Join(err, f.Close()))
	}
	dir, err := fs.OpenDir("data")
	must(t, err)
	must(t, errors.Join(dir.Sync(), dir.Close()))
	return killed(fs)
}

// open starts an engine on fs, and returns its reports and the promises it broke.
func (s specimen) open(t *testing.T, fs *vfs.MemFS) (reports []corruption.Report, lost []promise) {
	t.Helper()
	o := options(fs)
	o.Damaged = func(r corruption.Report) error { reports = append(reports, r); return nil }
	e, err := embedded.Open(t.Context(), o)
	must(t, err)
	got := map[promise]int{}
	everything, _ := topic.ParseFilter("#")
	for _, org := range specimenOrgs {
		for _, client := range []string{"all", "some"} {
			for _, payload := range payloads(t, hold(t, e, org, client, false)) {
				got[promise{org, client, payload}]++
			}
		}
		for m, err := range e.Retained(t.Context(), engine.PartitionOf(org, 0), everything) {
			must(t, err)
			got[promise{org, "", string(m.Payload)}]++
		}
	}
	must(t, e.Close())
	must(t, embedded.CheckStore(killed(fs), "data"))
	for p, n := range got {
		if _, ok := s.acked[p]; !ok || n > 1 {
			t.Fatalf("%.20q came back %d times; acknowledged: %v", p, n, ok)
		}
	}
	for p := range s.acked {
		if got[p] == 0 {
			lost = append(lost, p)
		}
	}
	return reports, lost
}

// accounted fails unless a report names the organisation and the time of every loss.
func (s specimen) accounted(t *testing.T, reports []corruption.Report, lost []promise) {
	t.Helper()
	for _, p := range lost {
		if !slices.ContainsFunc(reports, func(r corruption.Report) bool {
			when := s.acked[p]
			inPeriod := !when[1].Before(r.From) && (r.To.IsZero() || !when[0].After(r.To))
			return r.For(string(p.org)) != "" && (inPeriod || strings.HasSuffix(r.File, ".sst")) // a lost session takes later messages with it
		}) {
			t.Fatalf("%.20q of %v was lost in silence, one of %d; reports: %v", p, s.acked[p], len(lost), reports)
		}
	}
}

// TestDamage flips bits in, overwrites and cuts every file along its whole length.
func TestDamage(t *testing.T) {
	testtier.Mark(t, testtier.NoRace, testtier.Slow)
	r := rand.New(rand.NewPCG(*damageSeed, 0))
	s := newSpecimen(t, r)
	if len(s.files(t, ".log")) < 2 || len(s.files(t, ".sst")) == 0 {
		t.Fatalf("the specimen needs two logs and a table: %v", s.files(t, ""))
	}
	for _, name := range s.files(t, "") {
		whole := readFile(t, s.fs, name)
		if name == "SYNCED" {
			whole = bytes.TrimRight(whole, "\x00")
		}
		if len(whole) == 0 {
			continue
		}
		log, table := strings.HasSuffix(name, ".log"), strings.HasSuffix(name, ".sst")
		try := func(how string, at int, b []byte, mayLose int) {
			t.Run(fmt.Sprintf("%s/%s at %d of %d", name, how, at, len(whole)), func(t *testing.T) {
				fs := s.with(t, name, b)
				reports, lost := s.open(t, fs)
				s.accounted(t, reports, lost)
				if len(lost) > mayLose || len(lost) > 0 && !log && !table {
					t.Errorf("%d of %d messages lost: %v", len(lost), len(s.acked), reports)
				}
				if len(lost) == 0 {
					return
				}
				if log && reports[0].For("idle") != "" {
					t.Errorf("an organisation that wrote nothing is told: %v", reports)
				}
				if b != nil && !bytes.Equal(readFile(t, fs, "damaged/"+name), b) {
					t.Error("the damaged file was not kept")
				}
				if again, still := s.open(t, fs); len(again) > 0 || len(still) != len(lost) {
					t.Errorf("the next start misses %d, not %d, and reports %v", len(still), len(lost), again)
				}
			})
		}
		n := *damagePlaces
		if !log && !table {
			n = (n + 2) / 3
		}
		for i := range n + (n+3)/4 {
			at := (i*len(whole) + r.IntN(len(whole))) / n
			if i >= n { // footers, indexes and trailers
				at = len(whole) - 1 - r.IntN(min(len(whole), 8<<r.IntN(9)))
			}
			b := bytes.Clone(whole)
			b[at] ^= 1 << r.IntN(8)
			try("bit", at, b, 0)
			for k := at; k < min(at+200, len(b)); k++ {
				b[k] = byte(r.Uint32())
			}
			if log {
				try("noise", at, b, 2*12*3) // two bursts at most
			} else {
				try("noise", at, b, len(s.acked))
			}
			try("cut", at, whole[:at], len(s.acked))
		}
		try("missing", 0, nil, len(s.acked))
	}
}

// A damaged table keeps its other blocks, even without its index.
func TestDamagedTableKeepsTheRest(t *testing.T) {
	s := newSpecimen(t, rand.New(rand.NewPCG(*damageSeed, 1)))
	name := slices.MaxFunc(s.files(t, ".sst"), func(a, b string) int { return len(readFile(t, s.fs, a)) - len(readFile(t, s.fs, b)) })
	b := readFile(t, s.fs, name)
	if reports, lost := s.open(t, s.with(t, name, b[:len(b)-100])); len(lost) > 0 || len(reports) != 1 {
		t.Errorf("without a footer: %d lost, %v", len(lost), reports)
	}
	clear(b[len(b)/2:][:50])
	reports, lost := s.open(t, s.with(t, name, b))
	if len(lost) == 0 || len(lost) > 60 || !strings.Contains(fmt.Sprint(reports), "queued messages: ") {
		t.Errorf("without a block: %d lost, %v", len(lost), reports)
	}
}

// A power cut at any step of a repair loses neither more data nor the report.
func TestInterruptedRepair(t *testing.T) {
	testtier.Mark(t, testtier.NoRace)
	s := newSpecimen(t, rand.New(rand.NewPCG(*damageSeed, 2)))
	for _, name := range []string{slices.Max(s.files(t, ".log")), slices.Max(s.files(t, ".sst"))} {
		b := readFile(t, s.fs, name)
		clear(b[len(b)/2:][:50])
		s.fs = s.with(t, name, b)
	}
	_, want := s.open(t, killed(s.fs))
	var mu sync.Mutex
	var disks []*vfs.MemFS
	reported := false
	o := options(errorfs.Wrap(s.fs, errorfs.InjectorFunc(func(op errorfs.Op) error {
		mu.Lock()
		defer mu.Unlock()
		if !reported && (op.Kind == errorfs.OpFileSync || op.Kind == errorfs.OpFileSyncData) {
			disks = append(disks, s.fs.CrashClone(vfs.CrashCloneCfg{}))
		}
		return nil
	})))
	o.Damaged = func(corruption.Report) error {
		mu.Lock()
		defer mu.Unlock()
		reported = true
		return nil
	}
	e, err := embedded.Open(t.Context(), o)
	must(t, err)
	must(t, e.Close())
	for i, fs := range disks {
		reports, lost := s.open(t, fs)
		s.accounted(t, reports, lost)
		if len(lost) != len(want) || len(reports) == 0 {
			t.Errorf("cut at sync %d: %d lost, want %d: %v", i, len(lost), len(want), reports)
		}
	}
}

// Without the manifest or its copy, Open refuses and deletes no table.
func TestUnrepairable(t *testing.T) {
	s := newSpecimen(t, rand.New(rand.NewPCG(*damageSeed, 3)))
	for _, part := range []string{"MANIFEST-", "marker.manifest"} {
		broken := s
		for _, name := range s.files(t, part) {
			if b := readFile(t, s.fs, name); len(b) > 0 {
				broken.fs = broken.with(t, name, b[:20])
			} else if part == "marker.manifest" {
				broken.fs = broken.with(t, name, nil)
			}
		}
		_, err := embedded.Open(t.Context(), options(broken.fs))
		if !strings.Contains(fmt.Sprint(err), "restore a backup") || !slices.Equal(broken.files(t, ".sst"), s.files(t, ".sst")) {
			t.Errorf("%s: %v, tables %v", part, err, broken.files(t, ".sst"))
		}
	}
}
