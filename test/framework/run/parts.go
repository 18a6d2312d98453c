package main

import (
	"fmt"

	"github.com/keepmq/keepmq/internal/base/testtier"
)

const (
	sqlite   = "SQLite"
	postgres = "PostgreSQL"
)

// A step runs some tests in one build, on one store.
type step struct {
	title     string
	store     string
	race      bool
	defaultGC bool             // keep Go's default GOGC, with which the server tunes its own collector
	parallel  int              // packages at a time; 0 is one more than there are cores
	chooses   func(*test) bool // the tests that it runs

	// skips are the traits with which the other tests of the chosen packages skip themselves.
	// If there are none, the step names its tests with -run, and runs one package after the other.
	skips []testtier.Trait
}

// parts are the steps of the suite, by the name of their part. Together they run a test at most
// once in each of these ways, which TestEachTestRunsOnceInEachWay checks:
//
//	plain build, SQLite         if it is quick, keeps state, or is not raced
//	race detector, PostgreSQL   if it is raced
//	plain build, PostgreSQL     if it keeps state and is not raced
var parts = map[string][]step{
	"quick": {{
		title:   "The quick tests, on SQLite",
		store:   sqlite,
		chooses: (*test).quick,
		skips:   []testtier.Trait{testtier.Slow, testtier.Timed},
	}},
	"timed": {{
		title:     "The tests of promised times, alone",
		store:     sqlite,
		defaultGC: true,
		chooses:   func(t *test) bool { return t.has(testtier.Timed) && t.needsPlainRun() },
	}, {
		title:     "The tests of promised times, alone, with the race detector, on PostgreSQL",
		store:     postgres,
		race:      true,
		defaultGC: true,
		chooses:   func(t *test) bool { return t.has(testtier.Timed) && t.raced() },
	}},
	"program": {{
		title:     "The built program, with real clients, a browser and crashes",
		store:     sqlite,
		defaultGC: true,
		parallel:  2,
		chooses:   func(t *test) bool { return t.inProgramTier() && !t.has(testtier.Timed) },
		skips:     []testtier.Trait{testtier.Timed},
	}},
	"race": {{
		title:    "The packages with the race detector, on PostgreSQL",
		store:    postgres,
		race:     true,
		parallel: 2,
		chooses:  func(t *test) bool { return t.raced() && !t.has(testtier.Timed) },
		skips:    []testtier.Trait{testtier.Timed, testtier.NoRace},
	}},
	"slow": {{
		title: "The slow tests of packages, on SQLite",
		store: sqlite,
		chooses: func(t *test) bool {
			return t.has(testtier.Slow) && !t.has(testtier.Timed) && !t.inProgramTier() && t.needsPlainRun()
		},
	}, {
		title:   "The tests that the race detector skips, on PostgreSQL",
		store:   postgres,
		chooses: func(t *test) bool { return t.pkg.onStores && !t.raced() },
	}},
	"reference": {{ // not part of the suite: make reference runs these tests to write their pages
		title:   "The generated pages of the manual",
		store:   sqlite,
		chooses: func(t *test) bool { return t.name == "TestReference" },
	}},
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

// raced reports whether the test runs with the race detector. That has nothing to watch in a package
// without concurrency, and little but the test itself if the code runs in the built program.
// A timed test is raced even in a package marked NoRace, since no other step runs it alone on PostgreSQL.
func (t *test) raced() bool {
	exempt := t.has(testtier.NoRace) && !t.has(testtier.Timed)
	return t.pkg.concurrent && !t.pkg.onProgram && !t.checksTools() && !exempt
}

// needsPlainRun reports whether a run in the plain build, on SQLite, shows more than the test's run with the race detector.
func (t *test) needsPlainRun() bool { return t.pkg.onStores || !t.raced() }

// leftOut returns the last line of make test.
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
