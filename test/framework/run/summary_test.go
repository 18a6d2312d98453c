package main

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
)

func wantLines(t *testing.T, output string, patterns ...string) {
	t.Helper()
	for _, pattern := range patterns {
		if !regexp.MustCompile("(?m)" + pattern).MatchString(output) {
			t.Errorf("the output lacks %s:\n%s", pattern, output)
		}
	}
}

// setRunSettings replaces the settings of the run that this test is a part of.
func setRunSettings(t *testing.T, values map[string]string) {
	for _, name := range runSettings {
		t.Setenv(name, values[name])
	}
}

func TestStepThatRunsNoTestFails(t *testing.T) {
	t.Setenv("GOFLAGS", os.Getenv("GOFLAGS")+" -run=Nothing")
	output, err := runQuick(t, map[string]string{"p/a_test.go": `package p; import "testing"; func TestA(t *testing.T) {}`})
	if err == nil || !strings.Contains(output, "no test has run") {
		t.Errorf("%v:\n%s", err, output)
	}
}

func TestPartsGoOnAfterAFailure(t *testing.T) {
	t.Chdir(t.TempDir())
	setRunSettings(t, map[string]string{"CI": "true", "PKG": "a b", "SEED": "7"})
	parts := []*part{
		{name: "soak-first", commands: []command{"exit 3", "echo second $((1+1))"}},
		{name: "soak-last", commands: []command{"echo --- SKIP: TestWAN >&2"}},
	}
	var out strings.Builder
	err := summarise(&out, "soak", runParts(&out, parts, nil))
	if err == nil || err.Error() != "soak-first has failed; to repeat it: make soak-first CI=true PKG='a b' SEED=7" {
		t.Errorf("the error is %v", err)
	}
	wantLines(t, out.String(), `^second 2$`, `^FAIL soak-first +0`, `^ok +soak-last`, `^FAIL soak-first: exit 3 `, `^soak: 2 passed, 1 failed, 1 skipped\n\z`)
}

func TestTimeIsReportedAndNeverFails(t *testing.T) {
	packages := inModule(t, map[string]string{"p/a_test.go": `package p
		import ("syscall"; "testing")
		func TestWorks(t *testing.T) {
			for used := new(syscall.Rusage); used.Utime.Nano()+used.Stime.Nano() < 100e6; {
				syscall.Getrusage(syscall.RUSAGE_SELF, used)
			}
		}`})
	parts := []*part{
		{name: "small", budget: 0.001, shares: []share{{step: repeatStep(1)}}},
		{name: "large", budget: 10, shares: []share{{step: repeatStep(1)}}},
	}
	var out strings.Builder
	require.OK(t, summarise(&out, "all", runParts(&out, parts, packages)))
	wantLines(t, out.String(), `^small: .* of a budget of 0.001: over budget$`, `^ok +large .* of a budget of 10$`, `^small has outgrown its budget`)
	if strings.Contains(out.String(), "large has outgrown") {
		t.Errorf("a part within its budget is named:\n%s", &out)
	}
	saved, err := loadOutcome("small")
	if err != nil || saved.Passed != 1 || !saved.overBudget() {
		t.Errorf("the gate would read %+v: %v", saved, err)
	}
}

// One failure among many runs fails the part, and its output is shown though later runs pass.
func TestRepeatsFindARareFailure(t *testing.T) {
	packages := inModule(t, map[string]string{"p/a_test.go": `package p
		import ("fmt"; "os"; "runtime"; "testing")
		func TestRare(t *testing.T) {
			os.MkdirTemp(".", fmt.Sprint("ran", runtime.GOMAXPROCS(0), "-"))
			if runtime.GOMAXPROCS(0) == 2 {
				t.Error("the second run fails")
			}
		}`})
	var out strings.Builder
	o := (&part{name: "soak-repeat", shares: []share{{step: repeatStep(5)}}}).run(&out, packages)
	if o.err() == nil {
		t.Error("the part has passed")
	}
	wantLines(t, out.String(), `the second run fails`, `That run had GOMAXPROCS=2`, `4 passed, 1 failed`)
	runs, err := filepath.Glob("p/ran*")
	require.OK(t, err)
	wantLines(t, strings.Join(runs, " "), `^p/ran1-\d+ p/ran1-\d+ p/ran2-\d+ p/ran4-\d+ p/ran8-\d+$`)
}

func TestSoakCommandsCanBePasted(t *testing.T) {
	t.Setenv("SEED", "77")
	parts, err := partsNamed("soak", []*testPackage{{dir: "internal/a", properties: true}, {dir: "internal/b"}})
	require.OK(t, err)
	var all strings.Builder
	for _, p := range parts {
		for _, c := range p.commands {
			fmt.Fprintln(&all, c)
		}
	}
	wantLines(t, all.String(), ` -timeout \w+ ./internal/a -rapid.checks 2000 -rapid.seed 77$`, `-run '\^TestModel\$' -model.seeds`)
	if unknown := regexp.MustCompile(`<nil>|\$\w`).FindString(all.String()); unknown != "" {
		t.Errorf("a variable has no value (%s):\n%s", unknown, &all)
	}
}
