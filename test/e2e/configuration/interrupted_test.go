package configuration

import (
	"bytes"
	"fmt"
	"net/http"
	"os"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
)

// manyTypes takes several requests to apply.
func manyTypes() string {
	var text strings.Builder
	text.WriteString("types:\n")
	for i := range 220 {
		fmt.Fprintf(&text, "  - id: t%03d\n", i)
	}
	return text.String()
}

func TestInterruptedApplyIsFinishedByTheNext(t *testing.T) {
	t.Parallel()
	x := newTeam(t)
	x.write(manyTypes())
	x.run("diff -f fleet.yaml", different, "")
	for _, kill := range []bool{false, true} {
		before := strings.Count(x.run("org dump", success, ""), "- id")
		var out bytes.Buffer
		apply := x.Command("apply", "-f", "fleet.yaml")
		apply.Stdout, apply.Stderr = &out, &out
		require.OK(t, apply.Start())
		x.Await("it has begun", func() bool {
			return x.API.Do(http.MethodGet, fmt.Sprintf("/orgs/plain1/types/t%03d", min(before, 219)), nil, nil) == nil
		})
		if kill {
			x.Server.Kill()
		} else {
			require.OK(t, apply.Process.Signal(os.Interrupt))
		}
		err := apply.Wait() // on a busy machine, it may have ended first
		t.Logf("%v: %s", err, out.String()[max(0, out.Len()-300):])
		if kill {
			x.Start()
		}
		reported := strings.Count(out.String(), "Created")
		made := strings.Count(x.run("org dump", success, ""), "- id") - before
		if made < reported || !kill && made != reported {
			t.Errorf("%d changes are reported, and %d made", reported, made)
		}
		if made > 0 && !strings.Contains(out.String(), fmt.Sprintf("hanges made: %d", reported)) {
			t.Errorf("it does not say how far it came")
		}
	}
	x.run("apply -f fleet.yaml", success, "")
	x.wantDump(manyTypes())
	if listed := x.run("org configured", success, ""); strings.Count(listed, "deletes it") != 220 {
		t.Errorf("--prune would miss some:\n%s", listed)
	}
}

// After the revocation of its key, an apply completes at most the change that is under way.
func TestRevocationStopsAnApply(t *testing.T) {
	t.Parallel()
	x := newTeam(t)
	countTypes := func() int {
		var list struct{ Items []struct{} }
		x.API.Call(http.MethodGet, "/orgs/plain1/types?limit=250", nil, &list)
		return len(list.Items)
	}
	x.write(manyTypes())
	key := strings.Fields(x.key(map[string]any{"role": "owner"}))[1]
	var out bytes.Buffer
	apply := x.Command("apply", "-f", "fleet.yaml", "--key", key)
	apply.Stdout, apply.Stderr = &out, &out
	require.OK(t, apply.Start())
	x.Await("it has begun", func() bool { return countTypes() > 0 })
	x.API.Call(http.MethodDelete, "/orgs/plain1/apps/"+key, nil, nil)
	atRevocation := countTypes()
	err := apply.Wait()
	made := countTypes()
	t.Logf("%d types at the revocation, and %d at the end", atRevocation, made)
	if made > atRevocation+1 {
		t.Error("the apply went on")
	}
	if err == nil && made < strings.Count(manyTypes(), "- id") { // on a busy machine, it may have ended first
		t.Errorf("it reports success:\n%s", &out)
	}
}
