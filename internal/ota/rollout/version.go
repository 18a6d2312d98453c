package rollout

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/ota/artifact"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// maxFallbacks is how often a device may lose the version within a day of getting it.
const maxFallbacks = 3

// bare returns a version without the v that some put before its first number.
func bare(version string) string {
	if len(version) > 1 && (version[0] == 'v' || version[0] == 'V') && '0' <= version[1] && version[1] <= '9' {
		return version[1:]
	}
	return version
}

func sameVersion(a, b string) bool { return bare(a) == bare(b) }

// numbers returns the numbers at the start of a version, as 2, 1 for v2.1.0-rc1. Zeros at
// the end are left out. Firmware has too many forms, such as 2026.01.05.3, for semantic versions.
func numbers(version string) (all []uint64) {
	core := bare(version)
	if end := strings.IndexAny(core, "-+~_"); end >= 0 {
		core = core[:end]
	}
	for part := range strings.SplitSeq(core, ".") {
		n, err := strconv.ParseUint(part, 10, 64)
		if err != nil {
			break
		}
		all = append(all, n)
	}
	for len(all) > 1 && all[len(all)-1] == 0 {
		all = all[:len(all)-1]
	}
	return all
}

// newer reports whether a is known to be newer than b.
func newer(a, b string) bool {
	return len(numbers(b)) > 0 && slices.Compare(numbers(a), numbers(b)) > 0
}

// storedVersion returns a version as the artifact store spells it, or else unchanged.
func storedVersion(ctx context.Context, tx *store.Tx, org auth.OrgID, name, version string) (string, error) {
	q := `SELECT version` + artifact.FromVersions("$2") + `AND version IN ($3, 'v' || $3, 'V' || $3)
		ORDER BY state = 'deleted', version <> $4`
	all, err := store.Column[string](ctx, tx, q, org, name, bare(version), version)
	if err != nil {
		return "", err
	}
	for _, stored := range all {
		if sameVersion(stored, version) {
			return stored, nil
		}
	}
	return version, nil
}

// runs takes in evidence of the version on the device: it has named it, or has reported a
// success after a download.
func (t *Target) runs(r Rollout, version string, now time.Time) {
	before := t.Runs
	changed := !sameVersion(version, before)
	if changed {
		t.Runs = version
	}
	switch {
	case sameVersion(version, r.version):
		t.arrive(r, now)
	case t.goesBack():
		if changed || sameVersion(version, t.Previous) {
			t.installed, t.pending, t.tries = false, false, 0
			t.apply(wentBack, now)
			t.Reason = t.reasonToGoBack()
		}
	case t.installed:
		if changed {
			t.leave(r, version, now)
		}
	case changed && t.bootedUnderOtherName(r, before):
		t.installed, t.pending = true, false
		t.fail(ofFirmware, fmt.Sprintf("calls itself %s after installing %s; give the artifact the version that its firmware reports", version, r.version), now)
		t.catchUp(r, now)
	}
	t.answered(r, now)
	if t.busy() && t.fetched >= maxTries {
		t.failRepeatedDownloads(now)
	}
}

// bootedUnderOtherName reports whether the version that t has just changed to must be the
// rollout's file: it has had that file, and has not fallen back to something older.
func (t Target) bootedUnderOtherName(r Rollout, before string) bool {
	if !t.mayHaveInstalled() || t.offered != r.version || before == "" {
		return false
	}
	return !newer(before, t.Runs) && !sameVersion(t.Runs, t.Previous)
}

func (t *Target) failRepeatedDownloads(now time.Time) {
	reason := fmt.Sprintf("downloaded the file %d times without installing it", t.fetched)
	if t.Runs != "" {
		reason = fmt.Sprintf("downloaded the file %d times and still runs %s", t.fetched, t.Runs)
	}
	t.pending = false
	t.fail(ofFirmware, reason, now)
}

// arrive takes in that the device runs the rollout's version. That takes back a failure
// by silence or of a download, but not one of the firmware.
func (t *Target) arrive(r Rollout, now time.Time) {
	if t.installed {
		return
	}
	t.installed, t.pending, t.tries, t.seen, t.connects = true, false, 0, false, 0
	e := installed
	switch {
	case t.Phase == 0:
		e = hadVersion
	case t.cause != ofFirmware:
		e = installedLate
	}
	if t.apply(e, now) && !t.goesBack() {
		t.Reason = ""
	}
	t.catchUp(r, now)
}

// leave takes in that an updated device runs another version.
func (t *Target) leave(r Rollout, version string, now time.Time) {
	t.installed = false
	switch {
	case t.State == Watching, t.State == Healthy && r.watches(*t, now), t.failedByAbsence():
		t.fail(ofFirmware, "runs "+version+" again after the update", now)
		return
	case t.State != Healthy && t.State != Current:
		return
	case newer(version, r.version) && !sameVersion(version, t.Previous) && !sameVersion(version, t.offered):
		t.apply(replaced, now)
		t.Reason = "runs the newer version " + version + ", which it did not get from this rollout"
		return
	}
	if now.Sub(t.Changed) > proven {
		t.fallbacks = 0
	}
	t.fallbacks++
	if t.fallbacks >= maxFallbacks {
		t.fail(ofFirmware, fmt.Sprintf("fell back to %s %d times", version, t.fallbacks), now)
		return
	}
	t.apply(lostVersion, now)
	t.Reason = "runs " + version + " again"
	t.catchUp(r, now)
}
