package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/testtier"
)

// quietTime is the time without output after which a report prints its progress.
const quietTime = 30 * time.Second

// An event is a line of go test -json. See go doc test2json.
type event struct {
	Action  string
	Package string
	Test    string
	Output  string
	Elapsed float64 // seconds
}

// A result is the outcome of a test or subtest: pass, fail or skip.
type result struct {
	way, dir, test, outcome string
	seconds                 float64
}

// A report prints the progress of a part, and collects its results.
type report struct {
	out     io.Writer
	part    string
	results []result
	cpu     time.Duration // of the test programs that have run, and of the processes that they have waited for

	// The fields below describe the current step.
	way         string
	done, total int                 // packages
	output      map[string][]event  // of the running and the failed packages, by folder
	running     map[string]struct{} // the folders of the packages that have started
	failed      []string            // in the current call of go test
}

// begin starts a step that tests total packages.
func (r *report) begin(title, way string, total int) {
	fmt.Fprintf(r.out, "%s:\n", title)
	r.way = way
	r.done = 0
	r.total = total
	r.output = map[string][]event{}
	r.running = map[string]struct{}{}
}

// follow reads the events of a call of go test, and returns the folders of the packages that failed.
func (r *report) follow(from io.Reader) (failed []string, err error) {
	r.failed = nil
	events := make(chan event)
	var readErr error
	go func() {
		defer close(events)
		readErr = decode(from, events)
	}()
	quiet := time.NewTicker(quietTime)
	defer quiet.Stop()
	for {
		select {
		case e, ok := <-events:
			if !ok {
				return r.failed, readErr
			}
			if r.handle(e) {
				quiet.Reset(quietTime)
			}
		case <-quiet.C:
			r.printWaiting()
		}
	}
}

// decode sends the events until the input ends. After an error it reads on, so that go test can finish.
func decode(from io.Reader, to chan<- event) error {
	decoder := json.NewDecoder(from)
	for {
		var e event
		err := decoder.Decode(&e)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			_, drainErr := io.Copy(io.Discard, from)
			return errors.Join(fmt.Errorf("read the output of go test: %w", err), drainErr)
		}
		to <- e
	}
}

// handle takes an event, and reports whether a package has ended.
func (r *report) handle(e event) bool {
	dir := strings.TrimPrefix(e.Package, modulePath)
	switch e.Action {
	case "build-output":
		fmt.Fprint(r.out, e.Output)
	case "start":
		r.running[dir] = struct{}{}
	case "output":
		r.output[dir] = append(r.output[dir], e)
	case "pass", "fail", "skip":
		if e.Test == "" {
			r.endPackage(dir, e)
			return true
		}
		r.endTest(dir, e)
	}
	return false
}

// endTest records a result. It keeps the test's output only if it has failed.
func (r *report) endTest(dir string, e event) {
	own := func(line event) bool { return line.Test == e.Test }
	left := slices.ContainsFunc(r.output[dir], func(line event) bool {
		return own(line) && strings.Contains(line.Output, testtier.SkipMessage)
	})
	if e.Action != "skip" || !left {
		r.results = append(r.results, result{way: r.way, dir: dir, test: e.Test, outcome: e.Action, seconds: e.Elapsed})
	}
	if e.Action != "fail" {
		r.output[dir] = slices.DeleteFunc(r.output[dir], own)
		return
	}
	for i, line := range r.output[dir] {
		if own(line) {
			r.output[dir][i].Test = "" // the package keeps it, even if a repeat of the test passes
		}
	}
}

// endPackage prints a package's line. For a failure it prints what the failed and the unfinished tests wrote.
func (r *report) endPackage(dir string, e event) {
	r.done++
	delete(r.running, dir)
	took := "(cached)"
	if !r.says(dir, "\t(cached)") {
		cpu := cpuTime(r.output[dir])
		r.cpu += cpu
		took = fmt.Sprintf("%.1fs, CPU %.1fs", e.Elapsed, cpu.Seconds())
	}
	outcome := "ok  "
	if e.Action == "fail" {
		outcome = "FAIL"
		r.failed = append(r.failed, dir)
		r.countPackageFailure(dir)
		for _, line := range r.output[dir] {
			if !strings.HasPrefix(line.Output, "=== ") && !strings.HasPrefix(line.Output, cpuLabel) {
				fmt.Fprint(r.out, line.Output)
			}
		}
	} else {
		delete(r.output, dir)
	}
	fmt.Fprintf(r.out, "%s %s %d/%d  %s  %s\n", outcome, r.part, r.done, r.total, dir, took)
}

// cpuTime returns the CPU time that the script around a test program has reported in its output.
func cpuTime(output []event) time.Duration {
	for _, line := range slices.Backward(output) {
		_, figures, found := strings.Cut(line.Output, cpuLabel)
		if !found {
			continue
		}
		figures = strings.ReplaceAll(figures, ",", ".") // the shell follows the locale
		var user, system float64
		if _, err := fmt.Sscan(figures, &user, &system); err == nil {
			return time.Duration((user + system) * float64(time.Second))
		}
	}
	return 0
}

// countPackageFailure records a failure for a package that has no failed test, such as one that does not compile.
func (r *report) countPackageFailure(dir string) {
	failedTest := func(x result) bool { return x.way == r.way && x.dir == dir && x.outcome == "fail" }
	if !slices.ContainsFunc(r.results, failedTest) {
		r.results = append(r.results, result{way: r.way, dir: dir, test: "(package)", outcome: "fail"})
	}
}

// says reports whether a package's saved output contains text.
func (r *report) says(dir, text string) bool {
	return slices.ContainsFunc(r.output[dir], func(line event) bool { return strings.Contains(line.Output, text) })
}

func (r *report) printWaiting() {
	doing := "compiling"
	if len(r.running) > 0 {
		doing = "testing " + strings.Join(slices.Sorted(maps.Keys(r.running)), ", ")
	}
	fmt.Fprintf(r.out, "     %s %d/%d  %s\n", r.part, r.done, r.total, doing)
}

// onlyDetectorFailed reports whether the race detector itself stopped each of the failed packages.
func (r *report) onlyDetectorFailed(failed []string) bool {
	other := func(dir string) bool { return !r.says(dir, detectorFailure) }
	return len(failed) > 0 && !slices.ContainsFunc(failed, other)
}

// retry drops the results of packages that are tested again.
func (r *report) retry(dirs []string) {
	fmt.Fprintln(r.out, "The race detector itself failed; what did not pass is tested once more:")
	r.done -= len(dirs)
	for _, dir := range dirs {
		delete(r.output, dir)
	}
	r.results = slices.DeleteFunc(r.results, func(x result) bool { return x.way == r.way && slices.Contains(dirs, x.dir) })
}

// save writes the results, sorted, so that diff can compare two runs.
func (r *report) save(file string) error {
	var lines []string
	for _, x := range r.results {
		lines = append(lines, fmt.Sprintf("%s %s %s %s %.2f\n", x.way, x.dir, x.test, x.outcome, x.seconds))
	}
	slices.Sort(lines)
	if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
		return err
	}
	return os.WriteFile(file, []byte(strings.Join(lines, "")), 0o644)
}
