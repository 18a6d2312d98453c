package main

import (
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/base/testtier"
)

const repository = "../../.."

var repositoryPackages = sync.OnceValues(func() ([]*testPackage, error) { return readPackages(repository) })

// writeFiles creates files in a new folder, and returns the folder.
func writeFiles(t *testing.T, files map[string]string) string {
	t.Helper()
	root := t.TempDir()
	for name, content := range files {
		writeFile(t, root, name, content)
	}
	return root
}

func writeFile(t *testing.T, root, name, content string) {
	t.Helper()
	file := filepath.Join(root, name)
	require.OK(t, os.MkdirAll(filepath.Dir(file), 0o700))
	require.OK(t, os.WriteFile(file, []byte(content), 0o600))
}

// runsOf returns the part, the build and the store of each run that the parts give a test.
// It selects tests as go test does: by the packages and names of a call, and by the traits that its step skips.
func runsOf(parts []*part, packages []*testPackage) map[*test][]string {
	runs := map[*test][]string{}
	for _, p := range parts {
		for _, s := range p.shares {
			for _, c := range s.step.calls(packages, s.wants) {
				for _, t := range s.step.started(c) {
					runs[t] = append(runs[t], p.name+" "+s.step.way()+strings.Join(s.step.flags, ""))
				}
			}
		}
	}
	return runs
}

func TestWhereTestsRun(t *testing.T) {
	const marked = `
		func TestOrdinary(t *testing.T) {}
		func TestSlow(t *testing.T) { testtier.Mark(t, testtier.Slow) }
		func TestTimed(t *testing.T) { testtier.Mark(t, testtier.Timed) }
		func TestNoRace(t *testing.T) { testtier.Mark(t, testtier.NoRace) }
		func TestSlowNoRace(t *testing.T) { testtier.Mark(t, testtier.Slow, testtier.NoRace) }`
	const (
		onProgram = `package p; import "example.com/test/framework/server"; var c chan int;`
		onStores  = `package p; import "example.com/dbtest"; func TestMain(m *testing.M) { os.Exit(dbtest.Main(m)) }`
	)
	root := writeFiles(t, map[string]string{
		"internal/sequential/a_test.go":       "package p" + marked,
		"internal/concurrent/a.go":            "package p; func f() { go f() }",
		"internal/concurrent/a_test.go":       "package p" + marked,
		"internal/stores/a_test.go":           onStores + marked,
		"internal/stores/testdata/a_test.go":  "not Go",
		"internal/broker/a_test.go":           "package p; var c chan int" + marked,
		"internal/web/api/a_test.go":          onStores + marked,
		"test/compat/new/a_test.go":           onProgram + "func TestOrdinary(t *testing.T) {}",
		"bench/other/go.mod":                  "module other",
		"bench/other/a_test.go":               "package p" + marked,
		"test/smoke/a_test.go":                onProgram + "func TestOrdinary(t *testing.T) {}",
		"test/e2e/feature/a_test.go":          onProgram + "func TestOrdinary(t *testing.T) {}; func TestTimed(t *testing.T) { testtier.Mark(t, testtier.Timed) }",
		"test/robustness/cluster/a_test.go":   onProgram + "func TestMain(m *testing.M) { testtier.MarkPackage(testtier.Timed) }; func TestFailover(t *testing.T) {}",
		"test/robustness/inprocess/a_test.go": "package p; var c chan int; func FuzzModel(f *testing.F) {}",
	})
	packages, err := readPackages(root)
	require.OK(t, err)
	got := map[string]string{}
	for test, runs := range runsOf(suite, packages) {
		got[test.pkg.dir+" "+test.name] = strings.Join(runs, ", ")
	}
	want := map[string]string{
		"internal/sequential TestOrdinary":     "quick plain/SQLite",
		"internal/sequential TestSlow":         "slow plain/SQLite",
		"internal/sequential TestTimed":        "timed-rest plain/SQLite",
		"internal/sequential TestNoRace":       "quick plain/SQLite",
		"internal/sequential TestSlowNoRace":   "slow plain/SQLite",
		"internal/concurrent TestOrdinary":     "quick plain/SQLite, race-rest race/PostgreSQL",
		"internal/concurrent TestSlow":         "race-rest race/PostgreSQL",
		"internal/concurrent TestTimed":        "timed-rest race/PostgreSQL",
		"internal/concurrent TestNoRace":       "quick plain/SQLite",
		"internal/concurrent TestSlowNoRace":   "slow plain/SQLite",
		"internal/stores TestOrdinary":         "quick plain/SQLite, race-rest race/PostgreSQL",
		"internal/stores TestSlow":             "race-rest race/PostgreSQL, slow plain/SQLite",
		"internal/stores TestTimed":            "timed-rest plain/SQLite, timed-rest race/PostgreSQL",
		"internal/stores TestNoRace":           "quick plain/SQLite, slow plain/PostgreSQL",
		"internal/stores TestSlowNoRace":       "slow plain/SQLite, slow plain/PostgreSQL",
		"internal/broker TestOrdinary":         "quick plain/SQLite, race-core race/SQLite",
		"internal/broker TestSlow":             "race-rest race/PostgreSQL",
		"internal/broker TestTimed":            "timed-rest race/PostgreSQL",
		"internal/broker TestNoRace":           "quick plain/SQLite",
		"internal/broker TestSlowNoRace":       "slow plain/SQLite",
		"internal/web/api TestOrdinary":        "quick plain/SQLite, race-core race/SQLite, race-api race/PostgreSQL",
		"internal/web/api TestSlow":            "race-api race/PostgreSQL, slow plain/SQLite",
		"internal/web/api TestTimed":           "timed-rest plain/SQLite, timed-rest race/PostgreSQL",
		"internal/web/api TestNoRace":          "quick plain/SQLite, slow plain/PostgreSQL",
		"internal/web/api TestSlowNoRace":      "slow plain/SQLite, slow plain/PostgreSQL",
		"test/compat/new TestOrdinary":         "program-core plain/SQLite",
		"test/smoke TestOrdinary":              "quick plain/SQLite",
		"test/e2e/feature TestOrdinary":        "program-rest plain/SQLite",
		"test/e2e/feature TestTimed":           "timed-rest plain/SQLite",
		"test/robustness/cluster TestFailover": "timed-cluster-1 plain/SQLite",
		"test/robustness/inprocess FuzzModel":  "race-rest race/PostgreSQL, program-rest plain/SQLite",
	}
	for name, runs := range want {
		if got[name] != runs {
			t.Errorf("%s runs in %q, want %q", name, got[name], runs)
		}
	}
	if len(got) != len(want) {
		t.Errorf("%d tests run, want %d: %v", len(got), len(want), got)
	}
}

// make test-all loses none of the repository's tests, and repeats none.
func TestEachTestRunsOnceInEachWay(t *testing.T) {
	testtier.Mark(t, testtier.NoRace)
	packages, err := repositoryPackages()
	require.OK(t, err)
	runs := runsOf(suite, packages)
	for _, p := range packages {
		for _, test := range p.tests {
			var ways []string
			for _, run := range runs[test] {
				_, way, _ := strings.Cut(run, " ")
				if slices.Contains(ways, way) {
					t.Errorf("%s %s runs twice: %v", p.dir, test.name, runs[test])
				}
				ways = append(ways, way)
			}
			if len(ways) == 0 && !test.checksTools() {
				t.Errorf("%s %s never runs", p.dir, test.name)
			}
			onBoth := slices.Contains(ways, "plain/SQLite") && strings.Contains(strings.Join(ways, " "), postgres)
			if p.onStores && !onBoth {
				t.Errorf("%s %s must run on both stores: %v", p.dir, test.name, runs[test])
			}
		}
	}
}

func TestAllPackagesOfTheModuleAreFound(t *testing.T) {
	testtier.Mark(t, testtier.NoRace)
	packages, err := repositoryPackages()
	require.OK(t, err)
	out, err := exec.Command("go", "list", "-find", repository+"/...").Output()
	require.OK(t, err)
	for _, importPath := range strings.Fields(string(out)) {
		dir := strings.TrimPrefix(importPath, modulePath)
		found := slices.ContainsFunc(packages, func(p *testPackage) bool { return p.dir == dir })
		if !found && !strings.Contains(dir, "node_modules") && !below(dir, "bin") {
			t.Errorf("the package %s is not found", dir)
		}
	}
}

func TestMisplacedMarksAreRefused(t *testing.T) {
	for source, want := range map[string]string{
		`func TestA(t *testing.T) { t.Parallel(); testtier.Mark(t, testtier.Slow) }`:                      "first statement of a top-level test",
		`func TestA(t *testing.T) { t.Run("b", func(t *testing.T) { testtier.Mark(t, testtier.Slow) }) }`: "first statement of a top-level test",
		`func helper(t *testing.T) { testtier.Mark(t, testtier.Slow) }`:                                   "first statement of a top-level test",
		`func TestA(t *testing.T) { testtier.MarkPackage(testtier.Slow) }`:                                "first statement of TestMain",
		`func TestA(t *testing.T) { testtier.Mark(t, trait) }`:                                            "as a constant of package testtier",
	} {
		_, err := readPackages(writeFiles(t, map[string]string{"p/a_test.go": "package p;" + source}))
		if err == nil || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), "p/a_test.go") {
			t.Errorf("%s: %v", source, err)
		}
	}
}

func TestFoldersLimitAPart(t *testing.T) {
	all := []*testPackage{{dir: "internal/iam"}, {dir: "internal/iam/users"}, {dir: "internal/iamb"}}
	for _, folder := range []string{"internal/iam", "./internal/iam/", "./internal/iam/..."} {
		chosen, err := inFolders(slices.Clone(all), []string{folder})
		if err != nil || !slices.Equal(chosen, all[:2]) {
			t.Errorf("%s: %d packages, %v", folder, len(chosen), err)
		}
	}
	_, err := inFolders(all, []string{"internal/iam", "internal/typo"})
	if err == nil || !strings.Contains(err.Error(), "internal/typo is no folder") {
		t.Errorf("a folder without tests: %v", err)
	}
}

func TestAFolderOfAnotherPartIsRefused(t *testing.T) {
	t.Chdir(writeFiles(t, map[string]string{"test/e2e/backup/a_test.go": "package p; func TestA(t *testing.T) {}"}))
	for _, part := range []string{"quick", "check"} {
		err := run(io.Discard, []string{part, "test/e2e/backup"})
		if err == nil || !strings.Contains(err.Error(), "give the same PKG to make test-all, or to: make test-program-") {
			t.Errorf("%s: %v", part, err)
		}
	}
}
