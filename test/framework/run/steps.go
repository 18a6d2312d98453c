package main

import (
	"fmt"

	"github.com/keepmq/keepmq/internal/base/testtier"
)

const (
	sqlite   = "SQLite"
	postgres = "PostgreSQL"
)

// A step is a way to run tests: in one build, on one store. The parts of the suite divide its tests among them.
type step struct {
	title     string
	store     string
	race      bool
	defaultGC bool             // keep Go's default GOGC, with which the server tunes its own collector
	alone     bool             // one package after the other, with no compiler beside it
	parallel  int              // packages at a time; 0 is one more than there are cores
	repeats   int              // how often each package runs, with varying GOMAXPROCS; 0 is once, with the default
	flags     []string         // for the test programs
	chooses   func(*test) bool // the tests that it runs
	skips     []testtier.Trait // the traits with which tests skip themselves
}

// Together, these steps run a test at most once in each of the following ways, which TestEachTestRunsOnceInEachWay checks:
//
//	plain build, SQLite         if it is quick, keeps state, or is not raced
//	race detector, SQLite       if it is raced in the core
//	race detector, PostgreSQL   if it is raced, unless the core has done that and it keeps no state
//	plain build, PostgreSQL     if it keeps state and is not raced
var (
	quickStep = &step{
		title:   "The quick tests, on SQLite",
		store:   sqlite,
		chooses: (*test).quick,
		skips:   []testtier.Trait{testtier.Slow, testtier.Timed},
	}
	timedStep = &step{
		title:     "The tests of promised times, alone",
		store:     sqlite,
		defaultGC: true,
		alone:     true,
		chooses:   func(t *test) bool { return t.has(testtier.Timed) && t.needsPlainRun() },
	}
	timedRaceStep = &step{
		title:     "The tests of promised times, alone, with the race detector, on PostgreSQL",
		store:     postgres,
		race:      true,
		defaultGC: true,
		alone:     true,
		chooses:   func(t *test) bool { return t.has(testtier.Timed) && t.raced() },
	}
	programStep = &step{
		title:     "The built program",
		store:     sqlite,
		defaultGC: true,
		parallel:  2,
		chooses:   func(t *test) bool { return t.inProgramTier() && !t.has(testtier.Timed) && !t.simulates() },
		skips:     []testtier.Trait{testtier.Timed},
	}
	coreRaceStep = &step{
		title:    "The packages with the race detector, on SQLite",
		store:    sqlite,
		race:     true,
		parallel: 2,
		chooses:  (*test).racedInCore,
		skips:    []testtier.Trait{testtier.Slow, testtier.Timed, testtier.NoRace},
	}
	raceStep = &step{
		title:    "The packages with the race detector, on PostgreSQL",
		store:    postgres,
		race:     true,
		parallel: 2,
		chooses:  func(t *test) bool { return t.raced() && !t.has(testtier.Timed) && (t.pkg.onStores || !t.racedInCore()) },
		skips:    []testtier.Trait{testtier.Timed, testtier.NoRace},
	}
	slowStep = &step{
		title:    "The slow tests of packages, on SQLite",
		store:    sqlite,
		parallel: 2,
		chooses: func(t *test) bool {
			return t.has(testtier.Slow) && !t.has(testtier.Timed) && !t.inProgramTier() && t.needsPlainRun()
		},
	}
	unracedPostgresStep = &step{
		title:    "The tests that the race detector skips, on PostgreSQL",
		store:    postgres,
		parallel: 2,
		chooses:  func(t *test) bool { return t.pkg.onStores && !t.raced() },
	}
)

// simulatorStep runs five seeds of the cluster simulator.
func simulatorStep(firstSeed int) *step {
	return &step{
		title:   fmt.Sprintf("The cluster simulator, seeds %d to %d", firstSeed, firstSeed+4),
		store:   sqlite,
		flags:   []string{fmt.Sprint("-seed=", firstSeed), "-seeds=5"},
		chooses: (*test).simulates,
	}
}

// simulates reports whether the test is the one that runs the simulator's seeds.
func (t *test) simulates() bool { return t.pkg.dir == "test/robustness/sim" && t.name == "TestSeeds" }

// referenceStep is not part of the suite: make reference runs these tests to write their pages.
var referenceStep = &step{
	title:   "The generated pages of the manual",
	store:   sqlite,
	chooses: func(t *test) bool { return t.name == "TestReference" },
}

// inProgramTier reports whether the test is in one of the folders that make test leaves out.
func (t *test) inProgramTier() bool {
	return below(t.pkg.dir, "test/e2e", "test/compat", "test/robustness")
}

// checksTools reports whether the test belongs to scripts/setup-test, which runs it.
func (t *test) checksTools() bool { return below(t.pkg.dir, "test/framework/tools") }

// quick reports whether make test runs the test.
func (t *test) quick() bool {
	return !t.inProgramTier() && !t.checksTools() && !t.has(testtier.Slow) && !t.has(testtier.Timed)
}

// raced reports whether the test runs with the race detector. The detector finds nothing in a package
// without concurrency, and it cannot see code that runs in the built program.
func (t *test) raced() bool {
	return t.pkg.concurrent && !t.pkg.onProgram && !t.checksTools() && !t.has(testtier.NoRace)
}

// racedInCore reports whether every run of the gate runs the test with the race detector.
func (t *test) racedInCore() bool { return t.raced() && t.quick() && coreRace.has(t) }

// needsPlainRun reports whether a run in the plain build, on SQLite, shows more than the test's run with the race detector.
func (t *test) needsPlainRun() bool { return t.pkg.onStores || !t.raced() }

// leftOut returns the last line of make test, which says which tests it has left out.
func leftOut(packages []*testPackage) string {
	program, others := 0, 0
	for _, p := range packages {
		for _, t := range p.tests {
			if t.inProgramTier() {
				program++
			} else if !t.quick() {
				others++
			}
		}
	}
	const line = "Left to make test-all: %d tests with the built program, real clients, a browser or Kubernetes; " +
		"%d slow or timed tests of packages; PostgreSQL, the race detector, lint and vet."
	return fmt.Sprintf(line, program, others)
}
