package main

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"

	"github.com/keepmq/keepmq/internal/base/testtier"
)

// resultsFolder gets a file for each part, with a line for each test.
const resultsFolder = "bin/results"

func goProgram() string { return cmp.Or(os.Getenv("GO"), "go") }

// runSteps runs all steps of a part, also after one has failed, and prints the sums.
func runSteps(part string, steps []step, packages []*testPackage) error {
	r := &report{out: os.Stdout, part: part}
	var failures []error
	for _, s := range steps {
		failures = append(failures, s.run(packages, r))
	}
	failures = append(failures, r.save(filepath.Join(resultsFolder, part+".txt")))
	r.printSums()
	return errors.Join(failures...)
}

// run runs the step's tests among packages.
func (s step) run(packages []*testPackage, r *report) error {
	calls := s.calls(packages)
	total := 0
	for _, c := range calls {
		total += len(c.dirs)
	}
	if total == 0 {
		return nil
	}
	r.begin(s.title, s.way(), total)
	var failures []error
	for _, c := range calls {
		failed, err := s.goTest(c, r)
		if err != nil && r.onlyDetectorFailed(failed) {
			r.retry(failed)
			c.dirs = failed
			failed, err = s.goTest(c, r)
		}
		if err != nil {
			failures = append(failures, fmt.Errorf("%s failed (%w): %s", r.part, err, strings.Join(failed, " ")))
		}
	}
	return errors.Join(failures...)
}

// A call is what one go test runs.
type call struct {
	dirs  []string
	names []string // for -run; nil is all tests
}

// calls returns one call for all chosen packages if the other tests skip themselves.
// Otherwise each package gets its own, since a name may recur in other packages.
func (s step) calls(packages []*testPackage) []call {
	var each []call
	var dirs []string
	for _, p := range packages {
		var names []string
		for _, t := range p.tests {
			if s.chooses(t) {
				names = append(names, t.name)
			}
		}
		if len(names) > 0 {
			each = append(each, call{dirs: []string{p.dir}, names: names})
			dirs = append(dirs, p.dir)
		}
	}
	if len(s.skips) > 0 {
		return []call{{dirs: dirs}}
	}
	return each
}

// goTest runs go test once, and returns the folders whose tests failed.
func (s step) goTest(c call, r *report) (failed []string, err error) {
	cmd := exec.Command(goProgram(), s.arguments(c)...)
	cmd.Env = append(os.Environ(), s.environment()...)
	cmd.Stderr = os.Stderr
	events, err := cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	failed, err = r.follow(events)
	return failed, errors.Join(err, cmd.Wait())
}

func (s step) arguments(c call) []string {
	// One more package than there are cores, because most tests also wait for clocks and disks.
	parallel := cmp.Or(s.parallel, runtime.GOMAXPROCS(0)+1)
	args := []string{"test", "-json", "-vet=off", "-timeout=60m", "-p=" + strconv.Itoa(parallel)}

	// The compiler and the linker give way to running tests. So the next package starts when there is
	// CPU time for it, and does not make the others miss their timeouts. scripts/times sets TOOLEXEC.
	args = append(args, "-toolexec=env GOGC=300 nice -n 10 "+os.Getenv("TOOLEXEC"))

	if s.race {
		args = append(args, raceFlags...)
	}
	if s.store == postgres {
		args = append(args, "-short") // a random test has had all its rounds on SQLite
	}
	if c.names != nil {
		args = append(args, "-run=^("+strings.Join(c.names, "|")+")$")
	}
	for _, dir := range c.dirs {
		args = append(args, "./"+dir)
	}
	return args
}

func (s step) environment() []string {
	var skips []string
	for _, trait := range s.skips {
		skips = append(skips, string(trait))
	}
	env := []string{"KEEPMQ_TEST_STORE=" + s.store, testtier.SkipVariable + "=" + strings.Join(skips, ",")}
	if !s.defaultGC {
		env = append(env, "GOGC=300") // fewer collections save CPU time
	}
	if s.race {
		env = append(env, raceEnvironment()...)
	}
	return env
}

// way names the step's build and store.
func (s step) way() string {
	if s.race {
		return "race/" + s.store
	}
	return "plain/" + s.store
}
