// Command run runs the test suite, or some of it. The Makefile calls it from the root of the repository.
//
//	run NAME [FOLDER...]   run a part, or the parts NAME-…, or all, or core
//	run gate               what .ci/run does after make test
//	run check [FOLDER...]  test and lint the changed packages
//	run reference          write the generated pages of the manual
//	run slice              print the slice of this commit
//	run parts              describe all parts
//	run targets NAME       print the make target of each part that NAME stands for
//
// It chooses the packages and tests of a part by their folders and their marks (see package testtier),
// starts go test, and prints each package's result as it arrives. Folders limit the parts to the
// packages in and below them. docs/design/testing.md describes the parts.
package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"sync"
)

func main() {
	if err := run(os.Stdout, os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run(out io.Writer, args []string) error {
	if len(args) == 0 {
		return errors.New("usage: run NAME [FOLDER...]; make parts lists the names")
	}
	name, rest := args[0], args[1:]
	switch name {
	case "gate":
		return gate(out)
	case "check":
		return check(rest)
	case "slice":
		slice, err := chooseSlice()
		if err != nil {
			return err
		}
		printSlice(out, slice)
		return nil
	case "parts":
		printParts(out)
		return nil
	case "targets":
		return printTargets(out, strings.Join(rest, " "))
	}
	return runNamed(out, name, rest)
}

// runNamed runs the parts that a name stands for, limited to the folders if there are any.
func runNamed(out io.Writer, name string, folders []string) error {
	packages, err := readPackages(".")
	if err != nil {
		return err
	}
	parts, err := partsNamed(name, packages)
	if err != nil {
		return err
	}
	packages, err = inFolders(packages, folders)
	if err != nil {
		return err
	}
	if len(folders) > 0 {
		if strings.HasPrefix(name, "soak") && name != "soak-repeat" {
			return errors.New("of make soak, PKG can limit only make soak-repeat")
		}
		parts = withTestsOf(parts, packages)
	}
	if len(parts) == 0 {
		return nothingToRun(packages)
	}
	outcomes := runParts(out, parts, packages)
	if name != parts[0].name {
		return summarise(out, name, outcomes)
	}
	if err := outcomes[0].err(); err != nil {
		return err
	}
	if name == quickPart.name {
		fmt.Fprintln(out, leftOut(packages))
	}
	return nil
}

// runParts runs one part after the other, also after a failure.
func runParts(out io.Writer, parts []*part, packages []*testPackage) []outcome {
	outcomes := make([]outcome, len(parts))
	var background sync.WaitGroup
	for i, p := range parts {
		if p.background {
			background.Go(func() { outcomes[i] = p.run(out, packages) })
			continue
		}
		outcomes[i] = p.run(out, packages)
	}
	background.Wait()
	return outcomes
}

// partsNamed returns the parts that a name stands for.
func partsNamed(name string, packages []*testPackage) ([]*part, error) {
	candidates := suite
	switch {
	case name == "all":
		return suite, nil
	case name == "core":
		return coreParts, nil
	case name == "reference":
		return []*part{{name: name, shares: []share{{step: referenceStep}}}}, nil
	case strings.HasPrefix(name, "soak"):
		options, err := readSoakOptions()
		if err != nil {
			return nil, err
		}
		candidates = soakParts(options, packages)
	}
	var found []*part
	for _, p := range candidates {
		if p.name == name || strings.HasPrefix(p.name, name+"-") {
			found = append(found, p)
		}
	}
	if len(found) == 0 {
		return nil, fmt.Errorf("there is no part %q; make parts lists them", name)
	}
	return found, nil
}

func namesOf(parts []*part) []string {
	var names []string
	for _, p := range parts {
		names = append(names, p.name)
	}
	return names
}

// withTestsOf returns those of the parts that run tests of the packages. It leaves out their commands, which cannot be limited to folders.
func withTestsOf(parts []*part, packages []*testPackage) []*part {
	var found []*part
	for _, p := range parts {
		if p.hasTests(packages) {
			found = append(found, &part{name: p.name, shares: p.shares})
		}
	}
	return found
}

// nothingToRun returns an error that names the targets that do run tests of the packages.
func nothingToRun(packages []*testPackage) error {
	var targets []string
	for _, p := range withTestsOf(suite, packages) {
		targets = append(targets, "make "+target(p.name))
	}
	if len(targets) == 0 {
		return errors.New("these packages have no tests")
	}
	return fmt.Errorf("this target runs none of the tests in these folders; give the same PKG to make test-all, or to: %s", strings.Join(targets, ", "))
}

// inFolders returns the packages in and below the folders, or all if there are no folders.
func inFolders(packages []*testPackage, folders []string) ([]*testPackage, error) {
	if len(folders) == 0 {
		return packages, nil
	}
	for _, folder := range folders {
		if !slices.ContainsFunc(packages, func(p *testPackage) bool { return below(p.dir, folder) }) {
			return nil, fmt.Errorf("%s is no folder with Go packages; name one from the root of the repository, such as internal/broker", folder)
		}
	}
	return slices.DeleteFunc(packages, func(p *testPackage) bool { return !below(p.dir, folders...) }), nil
}

// printTargets prints one make target on each line. The workflows make a job of each.
func printTargets(out io.Writer, name string) error {
	parts, err := partsNamed(name, nil)
	if err != nil {
		return err
	}
	for _, p := range parts {
		fmt.Fprintln(out, target(p.name))
	}
	return nil
}

func printParts(out io.Writer) {
	printGroup := func(heading string, parts ...*part) {
		fmt.Fprintln(out, heading)
		for _, p := range parts {
			budget := ""
			if p.budget > 0 {
				budget = fmt.Sprintf("%g min", p.budget)
			}
			fmt.Fprintf(out, "  make %-24s %7s  %s\n", target(p.name), budget, p.about)
		}
	}
	printGroup("In every run of the gate, with their budgets of CPU time:", append([]*part{quickPart, lintPart}, coreParts...)...)
	printGroup("The slices. The gate runs one of them, and make test-all runs all:", sliceParts...)
	printGroup("make soak:", soakParts(soakOptions{}, nil)...)
}
