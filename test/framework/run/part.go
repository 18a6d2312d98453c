package main

import (
	"fmt"
	"hash/fnv"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// resultsFolder gets two files for each part: one with a line for each test, and one with its outcome.
const resultsFolder = "bin/results"

// A part is the work of one CI job, and has its own make target. suite.go and soak.go list the parts.
type part struct {
	name  string
	about string

	// budget is the CPU time that it is expected to stay below, in minutes; 0 is none. For shares it
	// covers the test programs, and not go test's compiling and linking, so that caches do not matter.
	budget float64

	shares     []share
	commands   []command
	background bool // it runs beside the parts that follow it, so its commands must have the lowest priority
}

// A share is the subset of a step's tests that one part runs.
type share struct {
	step  *step
	takes func(*test) bool // nil takes all
}

func (s share) wants(t *test) bool { return s.step.chooses(t) && (s.takes == nil || s.takes(t)) }

// divide narrows the shares of the parts, so that each test of a step belongs to the first part that wants it.
// A share without a condition thus takes all that is left, and with it every new test that nobody has listed.
func divide(parts ...*part) []*part {
	var earlier []share
	for _, p := range parts {
		for i, own := range p.shares {
			before := slices.Clone(earlier)
			p.shares[i].takes = func(t *test) bool {
				taken := slices.ContainsFunc(before, func(s share) bool { return s.step == own.step && s.wants(t) })
				return !taken && own.wants(t)
			}
			earlier = append(earlier, own)
		}
	}
	return parts
}

// A selection names tests. An entry is a folder, for all tests in and below it, or a package's folder, a space and a test's name.
type selection []string

func (s selection) has(t *test) bool {
	return slices.ContainsFunc(s, func(entry string) bool {
		if dir, name, isTest := strings.Cut(entry, " "); isTest {
			return t.name == name && t.pkg.dir == dir
		}
		return below(t.pkg.dir, entry)
	})
}

// in returns a condition that holds for the tests in a selection.
func in(entries ...string) func(*test) bool { return selection(entries).has }

// oneOf returns a condition that holds for about one in n of a folder's tests. It chooses by a hash of the name,
// so a new test moves no other test to another part. A following part takes the rest.
func oneOf(n uint32, folder string) func(*test) bool {
	return func(t *test) bool { return below(t.pkg.dir, folder) && hash(t.name)/256%n == 0 } // FNV's lowest bits are its weakest
}

func hash(text string) uint32 {
	h := fnv.New32a()
	fmt.Fprint(h, text)
	return h.Sum32()
}

// hasTests reports whether the part runs a test of the packages.
func (p *part) hasTests(packages []*testPackage) bool {
	for _, s := range p.shares {
		for _, pkg := range packages {
			if slices.ContainsFunc(pkg.tests, s.wants) {
				return true
			}
		}
	}
	return false
}

// run runs the part's tests among packages, and then its commands. It goes on after a failure.
func (p *part) run(out io.Writer, packages []*testPackage) outcome {
	began := time.Now()
	o := outcome{Part: p.name, Budget: p.budget}
	r := &report{out: out, part: p.name}
	for _, s := range p.shares {
		o.addError(s.step.run(s.step.calls(packages, s.wants), r))
	}
	o.addResults(r.results)
	o.CPU = r.cpu
	for _, c := range p.commands {
		c.run(out, &o)
	}
	o.Wall = time.Since(began)
	o.addError(r.save(filepath.Join(resultsFolder, p.name+".txt")))
	o.addError(o.save())
	o.print(out)
	return o
}

// A command is a line for the shell that a part runs.
type command string

// run runs the command, and adds its result, its skipped tests and its CPU time to an outcome.
// The CPU time includes the child processes that the command has waited for.
func (c command) run(out io.Writer, o *outcome) {
	fmt.Fprintf(out, "%s: %s\n", o.Part, c)
	var output strings.Builder
	cmd := exec.Command("bash", "-c", string(c))
	cmd.Env = append(os.Environ(), phaseVariable+"="+o.Part)
	cmd.Stdout = io.MultiWriter(out, &output)
	cmd.Stderr = cmd.Stdout
	err := cmd.Run()
	if cmd.ProcessState != nil {
		o.CPU += cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()
	}
	o.Skipped += strings.Count(output.String(), "--- SKIP: ")
	if err != nil {
		o.addError(fmt.Errorf("%s (%w)", c, err))
		return
	}
	o.Passed++
}

// quoted returns arguments as the shell needs them. They must not contain a single quote.
func quoted(args []string) string { return "'" + strings.Join(args, "' '") + "'" }
