package main

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strconv"
	"strings"

	"github.com/keepmq/keepmq/internal/base/testtier"
)

func goProgram() string { return cmp.Or(os.Getenv("GO"), "go") }

// run runs all calls of a step, even if one fails. Failed tests go to the report; it returns an error only for other failures.
func (s *step) run(calls []call, r *report) error {
	total := 0
	for _, c := range calls {
		total += len(c.packages)
	}
	if total == 0 {
		return nil
	}
	r.begin(s.title, s.way(), total)
	earlier := len(r.results)
	var failures []error
	for _, c := range calls {
		failed, err := s.goTest(c.dirs(), c.names, r)
		if err != nil && r.onlyDetectorFailed(failed) {
			r.retry(failed)
			failed, err = s.goTest(failed, c.names, r)
		}
		if err != nil && len(failed) == 0 {
			failures = append(failures, fmt.Errorf("go test: %w", err))
		}
	}
	if len(failures) == 0 && len(r.results) == earlier {
		return fmt.Errorf("no test has run in the step %q; look for -run or -skip in GOFLAGS, and for build tags", s.title)
	}
	return errors.Join(failures...)
}

// A call is one invocation of go test.
type call struct {
	packages []*testPackage
	names    []string // for -run; nil is all tests
}

func (c call) dirs() []string {
	var dirs []string
	for _, p := range c.packages {
		dirs = append(dirs, p.dir)
	}
	return dirs
}

// started returns the tests that run in a call, which are those that do not skip themselves.
func (s *step) started(c call) []*test {
	var started []*test
	for _, p := range c.packages {
		for _, t := range p.tests {
			named := c.names == nil || slices.Contains(c.names, t.name)
			if named && !slices.ContainsFunc(s.skips, t.has) {
				started = append(started, t)
			}
		}
	}
	return started
}

// calls returns the calls of go test that run exactly the wanted tests.
//
// Packages run in parallel only within a call, so they share a call where they can. Packages that run all their
// tests share a call without -run. The others need -run, which applies to all packages of a call. So if TestA is
// wanted in one package and not in another, these two get separate calls.
func (s *step) calls(packages []*testPackage, wanted func(*test) bool) []call {
	unwanted := func(t *test) bool { return !wanted(t) }
	exact := func(c call) bool { return !slices.ContainsFunc(s.started(c), unwanted) }
	var whole call
	var named []call
	for _, p := range packages {
		own := call{packages: []*testPackage{p}}
		if !slices.ContainsFunc(p.tests, wanted) {
			continue
		}
		if !s.alone && exact(own) {
			whole.packages = append(whole.packages, p)
			continue
		}
		for _, t := range p.tests {
			if wanted(t) {
				own.names = append(own.names, t.name)
			}
		}
		i := slices.IndexFunc(named, func(c call) bool { return !s.alone && exact(c.with(own)) })
		if i < 0 {
			named = append(named, own)
			continue
		}
		named[i] = named[i].with(own)
	}
	if len(whole.packages) == 0 {
		return named
	}
	return append([]call{whole}, named...)
}

// with returns a call with the packages and the names of both.
func (c call) with(other call) call {
	return call{packages: slices.Concat(c.packages, other.packages), names: slices.Concat(c.names, other.names)}
}

// goTest runs go test once, and returns the folders whose tests failed.
func (s *step) goTest(dirs, names []string, r *report) (failed []string, err error) {
	cmd := exec.Command(goProgram(), s.arguments(dirs, names)...)
	cmd.Env = append(os.Environ(), s.environment()...)
	cmd.Env = append(cmd.Env, phaseVariable+"="+r.part)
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

// phaseVariable tells scripts/record-time which part is running.
const phaseVariable = "KEEPMQ_PHASE"

func (s *step) arguments(dirs, names []string) []string {
	// One more package than there are cores, because most tests also wait for clocks and disks.
	parallel := cmp.Or(s.parallel, runtime.GOMAXPROCS(0)+1)
	args := []string{"test", "-json", "-vet=off", "-p=" + strconv.Itoa(parallel)}

	// The compiler and the linker have a lower priority than running tests. So the next package starts when there is
	// CPU time for it, and does not make the others miss their timeouts. scripts/times sets TOOLEXEC and TESTEXEC.
	args = append(args, "-toolexec=env GOGC=300 nice -n 10 "+os.Getenv("TOOLEXEC"))
	args = append(args, "-exec=bash -c '"+s.script()+"' test "+os.Getenv("TESTEXEC"))

	if s.repeats > 0 {
		args = append(args, "-count=1", "-timeout=0") // the script gives each run its own limit
	} else {
		args = append(args, "-timeout=60m")
	}
	if s.race {
		args = append(args, raceFlags...)
	}
	if names != nil {
		args = append(args, "-run=^("+strings.Join(names, "|")+")$")
	}
	for _, dir := range dirs {
		args = append(args, "./"+dir)
	}
	return append(args, s.flags...)
}

// cpuLabel precedes the user and system seconds in the last line of a test program's output.
const cpuLabel = "CPU seconds of the tests:"

// repeatScript runs a test program %d times, and fails if any run has failed. So a package is linked once, and yet
// each run is a new process. Four run at once, which keeps the machine busy, with GOMAXPROCS 1, 2, 4 and 8.
// The shell makes background processes ignore Ctrl-C, and trap undoes that.
const repeatScript = `left=%d code=0 outputs=$(mktemp -d)
	while ((left > 0)); do
		runs=()
		for ((procs = 1; procs <= 8 && left > 0; procs *= 2, left--)); do
			(trap - INT QUIT; GOMAXPROCS=$procs exec "$@" -test.timeout=30m) >"$outputs/$procs" 2>&1 &
			runs[procs]=$!
		done
		for procs in "${!runs[@]}"; do
			wait "${runs[procs]}" || { code=1; echo "That run had GOMAXPROCS=$procs." >>"$outputs/$procs"; }
			cat "$outputs/$procs"
		done
	done
	rm -r "$outputs"
	(exit $code)`

// script returns the shell script through which go test starts each test program. It reports the program's CPU time.
func (s *step) script() string {
	body := `"$@"`
	if s.repeats > 0 {
		body = fmt.Sprintf(repeatScript, s.repeats)
	}
	return `TIMEFORMAT="` + cpuLabel + ` %U %S"; time { ` + body + `; }`
}

func (s *step) environment() []string {
	var skips []string
	for _, trait := range s.skips {
		skips = append(skips, string(trait))
	}
	env := []string{"KEEPMQ_TEST_STORE=" + s.store, testtier.SkipVariable + "=" + strings.Join(skips, ",")}
	if !s.defaultGC {
		env = append(env, "GOGC=300") // fewer collections save CPU time
	}
	if s.race {
		env = append(env, raceEnvironment...)
	}
	return env
}

// way names the step's build and store.
func (s *step) way() string {
	if s.race {
		return "race/" + s.store
	}
	return "plain/" + s.store
}
