// Package testtier lets a test state when it runs. A test without a mark is part of make test.
//
// The program test/framework/run reads the marks from the source, to choose the packages and tests
// of each part of the suite. A plain go test runs every test, whatever its marks.
package testtier

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
)

// A Trait is a reason to run a test apart from the others.
type Trait string

const (
	// Slow is a test that needs a tool besides Go, or takes more than five seconds of CPU time.
	// make test leaves it to make test-all.
	Slow Trait = "Slow"

	// Timed is a test that asserts a promised time, such as the second in which a revocation
	// takes effect. make test-all runs it with no other package beside it.
	Timed Trait = "Timed"

	// NoRace is a test that runs without the race detector. It counts memory, which the detector
	// distorts, or works through thousands of rows on one goroutine, which takes ten times as long with it.
	NoRace Trait = "NoRace"
)

// SkipVariable names the environment variable that lists the traits to skip, with commas between them.
const SkipVariable = "KEEPMQ_TEST_SKIP"

// SkipMessage begins the message of a test that is skipped for a trait.
const SkipMessage = "left to another part of make test-all"

// Skips reports whether this run leaves out the tests with a trait.
func Skips(trait Trait) bool {
	skipped := strings.Split(os.Getenv(SkipVariable), ",")
	return slices.Contains(skipped, string(trait))
}

// Mark states the traits of a test, and skips it if this run leaves out one of them.
// It must be the first statement of a top-level test.
func Mark(t testing.TB, traits ...Trait) {
	t.Helper()
	if slices.ContainsFunc(traits, Skips) {
		t.Skip(SkipMessage, traits)
	}
}

// MarkPackage is Mark for all tests of a package. It must be the first statement of TestMain.
func MarkPackage(traits ...Trait) {
	if slices.ContainsFunc(traits, Skips) {
		fmt.Println(SkipMessage, traits)
		os.Exit(0)
	}
}
