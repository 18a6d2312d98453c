package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"
)

// An outcome is the result of a part. A command that passes or fails counts as one test.
type outcome struct {
	Part            string
	Passed, Skipped int
	Failures        []string
	Wall, CPU       time.Duration
	Budget          float64 // see part
}

func (o *outcome) addResults(results []result) {
	for _, x := range results {
		switch x.outcome {
		case "pass":
			o.Passed++
		case "skip":
			o.Skipped++
		default:
			o.Failures = append(o.Failures, fmt.Sprintf("%s %s (%s)", x.dir, x.test, x.way))
		}
	}
}

func (o *outcome) addError(err error) {
	if err != nil {
		o.Failures = append(o.Failures, err.Error())
	}
}

// err returns an error if the part has failed. Exceeding the budget is not a failure.
func (o outcome) err() error {
	if len(o.Failures) > 0 {
		return fmt.Errorf("%s has failed", o.Part)
	}
	return nil
}

func (o outcome) overBudget() bool { return o.Budget > 0 && o.CPU.Minutes() > o.Budget }

// times describes the wall time, and the CPU time beside its budget.
func (o outcome) times() string {
	text := fmt.Sprintf("%5.1f min, CPU %5.1f min", o.Wall.Minutes(), o.CPU.Minutes())
	if o.Budget > 0 {
		text += fmt.Sprintf(" of a budget of %g", o.Budget)
	}
	if o.overBudget() {
		text += ": over budget"
	}
	return text
}

// print writes the last lines of a part.
func (o outcome) print(out io.Writer) {
	for _, failure := range o.Failures {
		fmt.Fprintln(out, "FAIL", failure)
	}
	fmt.Fprintf(out, "%s: %s\n", o.Part, strings.Join(strings.Fields(o.times()), " "))
	printCounts(out, o.Part, o)
}

func printCounts(out io.Writer, name string, outcomes ...outcome) {
	passed, failed, skipped := 0, 0, 0
	for _, o := range outcomes {
		passed += o.Passed
		failed += len(o.Failures)
		skipped += o.Skipped
	}
	fmt.Fprintf(out, "%s: %d passed, %d failed, %d skipped\n", name, passed, failed, skipped)
}

func outcomeFile(part string) string { return filepath.Join(resultsFolder, part+".json") }

func (o outcome) save() error {
	data, err := json.Marshal(o)
	if err != nil {
		return err
	}
	return os.WriteFile(outcomeFile(o.Part), data, 0o644)
}

// loadOutcome returns the outcome of a part's last run.
func loadOutcome(part string) (outcome, error) {
	var o outcome
	data, err := os.ReadFile(outcomeFile(part))
	if err != nil {
		return o, err
	}
	err = json.Unmarshal(data, &o)
	return o, err
}

// runSettings are the variables that change what a part runs, or whether it fails.
var runSettings = []string{"CI", "PKG", "SEED", "REPEATS", "SOAK", "SIMULATE", "KILLS"}

// repeatCommand returns the command that runs a part again, with the settings of this run.
func repeatCommand(part string) string {
	text := "make " + target(part)
	for _, name := range runSettings {
		value := os.Getenv(name)
		if strings.Contains(value, " ") {
			value = quoted([]string{value})
		}
		if value != "" {
			text += " " + name + "=" + value
		}
	}
	return text
}

// summarise prints a line for each part, each failure and each part that has outgrown its budget. It returns the parts' errors.
func summarise(out io.Writer, name string, outcomes []outcome) error {
	fmt.Fprintln(out, "\nSummary:")
	var failures []error
	for _, o := range outcomes {
		verdict := "ok  "
		if err := o.err(); err != nil {
			verdict = "FAIL"
			failures = append(failures, fmt.Errorf("%w; to repeat it: %s", err, repeatCommand(o.Part)))
		}
		fmt.Fprintf(out, "%s %-20s %s\n", verdict, o.Part, o.times())
	}
	for _, o := range outcomes {
		for _, failure := range o.Failures {
			fmt.Fprintf(out, "FAIL %s: %s\n", o.Part, failure)
		}
		if o.overBudget() {
			fmt.Fprintf(out, "%s has outgrown its budget, or this machine is slow. See Budgets in docs/design/testing.md.\n", o.Part)
		}
	}
	printCounts(out, name, outcomes...)
	return errors.Join(failures...)
}
