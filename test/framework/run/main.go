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
	err = runSteps(part, steps, packages)
	if err == nil && part == "quick" {
		fmt.Println(leftOut(packages))
	}
	return err
}

// inFolders returns the packages in and below the folders, or all if there are no folders.
func inFolders(packages []*testPackage, folders []string) ([]*testPackage, error) {
	if len(folders) == 0 {
		return packages, nil
	}
	for _, folder := range folders {
		if !slices.ContainsFunc(packages, func(p *testPackage) bool { return below(p.dir, folder) }) {
			return nil, fmt.Errorf("there are no tests in %s; name a folder from the root of the repository, such as internal/broker", folder)
		}
	}
	return slices.DeleteFunc(packages, func(p *testPackage) bool { return !below(p.dir, folders...) }), nil
}
