package crash

import (
	"flag"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"filippo.io/age"

	"github.com/keepmq/keepmq/internal/server/backup/archive"
	"github.com/keepmq/keepmq/internal/server/backup/place"
)

var (
	damageSeed   = flag.Uint64("damage.seed", 1, "seed of the damage tests")
	damagePlaces = flag.Int("damage.places", 1, "how often each kind of file in a backup is damaged")
)

// backupFiles returns the files of the last backup in a folder by their kind: "owner", "index",
// and "PART key" and "PART STREAM", where the desk's own organisation is "fleet".
func (d *desk) backupFiles(dir string) map[string][]string {
	ctx := d.t.Context()
	p, err := place.Open(ctx, place.Access{Address: dir})
	d.must(err)
	defer p.Close()
	operator, err := age.ParseIdentities(strings.NewReader(d.read("key.txt")))
	d.must(err)
	b, err := archive.Archive{Place: p}.At(ctx, time.Time{})
	d.must(err)
	files := map[string][]string{"owner": {"owner"}, "index": {"backups/" + b.Time.Format("2006-01-02T150405.000Z")}}
	for name, part := range b.Parts {
		key, err := b.Unlock(ctx, name, operator)
		d.must(err)
		r, err := b.Open(name, key)
		d.must(err)
		kind := strings.Replace(name, d.org, "fleet", 1) + " "
		files[kind+"key"] = []string{filepath.Join("keys", name, part.Key)}
		for stream, chunks := range r.Streams {
			for _, c := range chunks {
				files[kind+stream] = append(files[kind+stream], filepath.Join("data", name, c.Name))
			}
		}
	}
	return files
}

// spoil flips a bit of a file, overwrites some of it, cuts it, or deletes it.
func (d *desk) spoil(r *rand.Rand, name string) {
	b, err := os.ReadFile(name)
	d.must(err)
	at := r.IntN(len(b))
	switch r.IntN(4) {
	case 0:
		b[at] ^= 1 << r.IntN(8)
	case 1:
		for i := at; i < min(at+512, len(b)); i++ {
			b[i] = ^b[i]
		}
	case 2:
		b = b[:at]
	default:
		d.must(os.Remove(name))
		return
	}
	d.must(os.WriteFile(name, b, 0o600))
}

// Each kind of file is damaged. A restore must bring back all else and name the loss, and
// the next backup must be whole.
func TestDamagedBackup(t *testing.T) {
	d, usb, r := newBackupDesk(t), t.TempDir(), rand.New(rand.NewPCG(*damageSeed, 0))
	d.typed("artifact push fw 1 "+d.file("fw.bin", noise(100_000)), "available")
	d.bulk(5)
	const queued = 20 + 5*16
	d.typed("backup create --to "+usb, "Last backup")
	files := d.backupFiles(usb)
	hasFirmware := func(c *desk) { c.typed("artifact pull fw", "Verified: +fw@1") }
	whole := func(c *desk) {
		c.has(queued, "[1 2]")
		hasFirmware(c)
	}
	for _, c := range []struct {
		kind          string
		copied        bool
		refused, lost string // once no copy is left
		rest          func(*desk)
	}{
		{kind: "owner", rest: whole},
		{kind: "index", copied: true, refused: "its index|no complete backup"},
		{kind: "installation key", copied: true, refused: "the key that opens"},
		{kind: "installation files", copied: true, refused: "master key"},
		{kind: "installation state", copied: true, refused: "undo a revocation"},
		{kind: "plain1 key", copied: true, lost: "plain1: everything, because the key", rest: hasFirmware},
		{kind: "plain1 state", copied: true, lost: `plain1\)?: everything.*undo a revocation`, rest: hasFirmware},
		{kind: "plain1 messages", lost: `plain1\)?: some queued`, rest: func(c *desk) {
			c.publish(1)
			hasFirmware(c)
		}},
		{kind: "fleet history", lost: "history of .*: all readings", rest: func(c *desk) {
			c.send(`{"n":3}`)
			c.has(queued, "[3]")
		}},
		{kind: "fleet artifacts", lost: "artifact fw@1; push it again", rest: func(c *desk) {
			c.has(queued, "[1 2]")
			c.typed("artifact list", "quarantined")
			c.await("the organisation is told", func() bool { return strings.Contains(c.alert(c.org, "storage.damaged"), "fw@1") })
		}},
	} {
		for range *damagePlaces {
			dir, name := filepath.Join(t.TempDir(), "place"), files[c.kind][r.IntN(len(files[c.kind]))]
			t.Log(c.kind, name)
			d.must(os.CopyFS(dir, os.DirFS(usb)))
			both := []string{name, "copies/" + name}
			first := 0
			if c.copied {
				first = r.IntN(2)
			}
			d.spoil(r, filepath.Join(dir, both[first]))
			if c.copied {
				d.typed("backup drill --from "+dir, "Drill passed")
				d.spoil(r, filepath.Join(dir, both[1-first]))
			}
			restore := "restore --from " + dir + " --data " + filepath.Join(dir, "new")
			if c.refused != "" {
				d.typed(restore+" --allow-loss", c.refused)
			} else if c.lost != "" {
				d.typed("backup verify --from "+dir, "cannot be restored whole")
				d.typed(restore, c.lost+"(?s:.*)Nothing was restored.*--allow-loss")
			}
			if c.rest != nil {
				copied := d.restored(dir, []string{"--allow-loss"})
				c.rest(copied)
				copied.s.Stop()
				d.must(os.RemoveAll(copied.dir))
			}
			d.must(os.RemoveAll(dir))
		}
	}

	// Now all at once, in the server's own place.
	for kind, names := range files {
		if kind != "owner" {
			d.spoil(r, filepath.Join(usb, names[0]))
		}
	}
	d.typed("backup create", "Last backup")
	whole(d.restored(usb, nil))
	if d.alert(d.org, "backup.damaged") == "" {
		t.Error("the damage was repaired in silence")
	}
}

func TestLostArtifact(t *testing.T) {
	d, usb, r := newBackupDesk(t), t.TempDir(), rand.New(rand.NewPCG(1, 0))
	d.typed("backup create --to "+usb, "Last backup")
	before := regexp.QuoteMeta(d.place().Backups[0].Local().Format(archive.TimeFormat))
	push := "artifact push fw 1 " + d.file("fw.bin", noise(5<<20))
	d.typed(push, "available")
	d.typed("backup create", "Last backup")
	d.typed("backup drill", "Artifact files: +1")
	chunks := d.backupFiles(usb)["fleet artifacts"]
	d.spoil(r, filepath.Join(usb, chunks[len(chunks)/2]))
	d.typed("restore --data new --from "+usb, "(?s)fw@1.*--allow-loss.*--at "+before)

	// The running server has the file, and keeps it.
	live := "restore --yes --from " + usb + " --org " + d.org
	d.typed(live, "again.\n$")
	d.typed("artifact pull fw", "Verified")
	d.must(os.Remove(d.blobs()[0]))
	d.send(`{"n":3}`)
	d.typed(live, "(?s)fw@1.*--allow-loss.*--at "+before)
	d.has(20, "[1 2 3]")
	d.typed(live+" --allow-loss --json", `"lost": *\[\s*"organisation .*fw@1`)
	d.has(20, "[1 2]")
	d.typed("artifact pull fw@1", "push it again")
	if !strings.Contains(d.alert(d.org, "storage.damaged"), "fw@1") {
		t.Error("the organisation was not told")
	}
	d.typed(push, "available")
	d.typed("artifact pull fw", "Verified")

	// A push seals the file anew, so the damaged backup cannot be repaired. But it can borrow the file.
	damaged := d.place().Backups[1].Format(time.RFC3339Nano)
	d.typed("backup create", "cannot be restored whole: 1 of 3")
	d.restored(usb, []string{"--at", damaged}).typed("artifact pull fw", "Verified")
	d.typed("backup drop --yes "+usb+" "+d.place().Backups[2].Format(time.RFC3339Nano), "last backup")
	d.typed("backup keep --forever", "Keeping all")
	d.typed("backup drop --yes "+usb+" "+damaged, "Deleted")
	if _, err := os.Stat(filepath.Join(usb, chunks[len(chunks)/2])); err == nil {
		t.Error("the data of the dropped backup stays")
	}
	d.typed("backup verify", "undamaged")

	// A file that rots in the data folder is backed up as it is.
	d.must(os.Truncate(d.blobs()[0], 1000))
	d.typed("backup create", "Last backup")
	d.typed("backup drill", "failed: only other backups.*fw@1")
	d.typed("restore --data new --from "+usb, "Taken from another backup: fw@1")
	fresh := t.TempDir()
	d.typed("backup create --to "+fresh, "Last backup")
	d.typed("backup drill --from "+fresh, "(?s)failed.*fw@1, which was damaged")
	d.restored(fresh, nil).typed("artifact pull fw@1", "push it again") // the backup itself is whole, so no flag is needed
}

// The rest of the server comes back from the last backup, and the organisation from an older one.
func TestLostOrganisation(t *testing.T) {
	d, usb := newBackupDesk(t), t.TempDir()
	d.typed("backup create --to "+usb, "Last backup")
	older := d.place().Backups[0].Local().Format(archive.TimeFormat)
	d.typed("user create other --org plain1", "other")
	d.typed("backup create", "Last backup")
	chunk := d.backupFiles(usb)["plain1 state"][0]
	d.must(os.Remove(filepath.Join(usb, chunk)))
	d.must(os.Remove(filepath.Join(usb, "copies", chunk)))
	d.typed("restore --yes --allow-loss --org plain1 --from "+usb, "(?s)undo a revocation.*--at "+regexp.QuoteMeta(older))
	c := d.restored(usb, []string{"--allow-loss"})
	c.typed("restore --yes --org plain1 --from "+usb+" --at "+older, "Restored")
	c.has(20, "[1 2]")
}
