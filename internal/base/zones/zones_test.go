package zones

import (
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
)

var winter = time.Date(2027, 1, 15, 12, 0, 0, 0, time.UTC)

func offsetOf(zone *time.Location) string { return winter.In(zone).Format("-07:00") }

// machine returns a folder of zone files of a release, in which Vancouver has the rules of Los Angeles.
func machine(t *testing.T, release string) string {
	t.Helper()
	folder := t.TempDir()
	files := fstest.MapFS{
		"tzdata.zi":         {Data: []byte("# version " + release + "\n")},
		"America/Vancouver": {Data: require.Value(read(sourcesWith(folder), "America/Los_Angeles"))},
	}
	require.OK(t, os.CopyFS(folder, files))
	return folder
}

func TestRegionsThatChangedIn2026(t *testing.T) {
	t.Parallel()
	for name, want := range map[string]string{
		"America/Vancouver": "-07:00", "Canada/Pacific": "-07:00", "America/Edmonton": "-06:00", "Africa/Casablanca": "+00:00",
		"Europe/Berlin": "+01:00", "posix/America/Edmonton": "-06:00",
	} {
		withoutFiles := require.Value(load(sourcesWith(t.TempDir()), name))
		for _, zone := range []*time.Location{require.Value(Load(name)), withoutFiles} {
			if got := offsetOf(zone); got != want || zone.String() != name {
				t.Errorf("%s is %s at %s, want %s", name, zone, got, want)
			}
		}
	}
}

func TestTheLaterReleaseWins(t *testing.T) {
	t.Parallel()
	for release, want := range map[string]string{"2025b": "-07:00", Release(): "-07:00", "unknown": "-07:00", "2999a": "-08:00"} {
		from := sourcesWith(machine(t, release))
		if got := offsetOf(require.Value(load(from, "America/Vancouver"))); got != want {
			t.Errorf("with the machine's %s, Vancouver is at %s, want %s", release, got, want)
		}
		if got := offsetOf(require.Value(load(from, "Asia/Tokyo"))); got != "+09:00" {
			t.Errorf("with the machine's %s, a zone that it lacks is at %s", release, got)
		}
	}
}

func TestNames(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"Mars/Olympus", "America", "../zoneinfo/UTC", "/etc/localtime", "tzdata.zi", "."} {
		if _, err := Load(name); err == nil {
			t.Errorf("%q is a zone", name)
		}
	}
	if require.Value(Load("")) != time.UTC || require.Value(Load("UTC")) != time.UTC {
		t.Error("UTC is not time.UTC")
	}
}

func TestLocalZone(t *testing.T) {
	before := time.Local
	defer func() { time.Local = before }()
	t.Setenv("TZ", ":America/Edmonton")
	UpdateLocal()
	if got := offsetOf(time.Local); got != "-06:00" {
		t.Errorf("the local zone is at %s", got)
	}
}

func TestReleaseChecksTheAge(t *testing.T) {
	t.Parallel()
	if runtime.GOOS == "windows" {
		t.Skip("the script needs bash")
	}
	renewed := require.Value(strconv.ParseInt(strings.Fields(releaseFile)[1], 10, 64))
	for _, c := range []struct {
		days          int64
		machine, want string
	}{
		{0, "2025b", ""},
		{121, "2025b", "install the newest tzdata"},
		{1000, "2025b", "before last year"},
		{0, "2999a", "this machine has 2999a"},
	} {
		check := exec.CommandContext(t.Context(), filepath.FromSlash("../../../scripts/zones"), "check", strconv.FormatInt(renewed+c.days*86400, 10))
		check.Env = append(os.Environ(), "ZONEINFO="+machine(t, c.machine))
		out, err := check.CombinedOutput()
		if (err == nil) != (c.want == "") || !strings.Contains(string(out), c.want) {
			t.Errorf("after %d days, with %s: %v: %s", c.days, c.machine, err, out)
		}
	}
}
