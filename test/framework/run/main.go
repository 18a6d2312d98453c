// Command run runs one part of the test suite. The Makefile calls it from the root of the repository.
//
//	run PART [FOLDER...]
//
// It chooses the packages and tests of the part by their folders and their marks (see package testtier),
// starts go test, and prints each package's result as it arrives. Folders limit the part to the
// packages in and below them. docs/design/testing.md describes the parts.
package main

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
)

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run(args []string) error {
	if len(args) == 0 {
		return errors.New("usage: run PART [FOLDER...]")
	}
	part, folders := args[0], args[1:]
	switch part {
	case "vet":
		return vet()
	case "race-program":
		return raceProgram()
	case "check":
		return check(folders)
	}
	steps, ok := parts[part]
	if !ok {
		names := strings.Join(slices.Sorted(maps.Keys(parts)), ", ")
		return fmt.Errorf("there is no part %q; choose check, vet, race-program, or one of %s", part, names)
	}
	packages, err := readPackages(".")
	if err != nil {
		return err
	}
	packages, err = inFolders(packages, folders)
	if err != nil {
		return err
	}
	if !hasTests(steps, packages) {
		return nothingToRun(packages)
	}
	if err := runSteps(part, steps, packages); err != nil {
		return err
	}
	if part == "quick" {
		fmt.Println(leftOut(packages))
	}
	return nil
}

// hasTests reports whether one of the steps runs a test of the packages.
func hasTests(steps []step, packages []*testPackage) bool {
	for _, s := range steps {
		for _, p := range packages {
			if slices.ContainsFunc(p.tests, s.chooses) {
				return true
			}
		}
	}
	return false
}

// nothingToRun returns an error that names the targets that do run tests of the packages.
func nothingToRun(packages []*testPackage) error {
	var targets []string
	if hasTests(parts["quick"], packages) {
		targets = append(targets, "make test")
	}
	for _, part := range []string{"timed", "program", "race", "slow"} {
		if hasTests(parts[part], packages) {
			targets = append(targets, "make test-"+part)
		}
	}
	if len(targets) == 0 {
		return errors.New("these packages have no tests")
	}
	return fmt.Errorf("this target runs none of the tests in these folders; give the same PKG to: %s", strings.Join(targets, ", "))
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
