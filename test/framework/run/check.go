package main

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/base/testtier"
)

// rulesPackage tests the rules that hold for all source and for the manual.
const rulesPackage = "internal/base/arch"

// checkStep includes the timed tests, since little runs beside them.
var checkStep = &step{
	title: "The chosen or changed packages, on SQLite, and " + rulesPackage,
	store: sqlite,
	chooses: func(t *test) bool {
		return !t.has(testtier.Slow) && !t.inProgramTier() && !t.pkg.onProgram && !t.checksTools()
	},
	skips: []testtier.Trait{testtier.Slow},
}

// check tests and lints the packages in and below the folders, or else the changed ones.
func check(folders []string) error {
	all, err := readPackages(".")
	if err != nil {
		return err
	}
	chosen, err := toCheck(slices.Clone(all), folders)
	if err != nil {
		return err
	}
	checked := &part{name: "check", shares: []share{{step: checkStep}}}
	if len(folders) > 0 && !checked.hasTests(chosen) {
		return nothingToRun(chosen)
	}
	for _, p := range chosen {
		if len(p.tests) > 0 && !slices.ContainsFunc(p.tests, checkStep.chooses) {
			fmt.Printf("%s is only linted; make test-all runs its tests.\n", p.dir)
		}
	}
	linted := make(chan error, 1)
	go func() { linted <- lint(chosen) }()
	tested := slices.DeleteFunc(all, func(p *testPackage) bool { return p.dir != rulesPackage && !slices.Contains(chosen, p) })
	err = checked.run(os.Stdout, tested).err()
	return errors.Join(err, <-linted)
}

func toCheck(all []*testPackage, folders []string) ([]*testPackage, error) {
	if len(folders) > 0 {
		return inFolders(all, folders)
	}
	files, err := changedFiles(".")
	if err != nil {
		return nil, err
	}
	return owners(all, files), nil
}

// changedFiles returns the files that are not committed yet or, if there are none, those of the last commit.
func changedFiles(root string) ([]string, error) {
	changed, err := gitFiles(root, "diff", "-z", "--name-only", "--no-renames", "HEAD")
	if err != nil {
		return nil, err
	}
	added, err := gitFiles(root, "ls-files", "-z", "--others", "--exclude-standard")
	if err != nil {
		return nil, err
	}
	if files := append(changed, added...); len(files) > 0 {
		return files, nil
	}
	return gitFiles(root, "show", "-z", "--name-only", "--no-renames", "--first-parent", "--format=", "HEAD")
}

func gitFiles(root string, args ...string) ([]string, error) {
	cmd := exec.Command("git", args...)
	cmd.Dir = root
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("git %s: %w; without git, name the folders: make check PKG=internal/broker", args[0], err)
	}
	return strings.FieldsFunc(string(out), func(r rune) bool { return r == 0 }), nil
}

// owners returns the packages that the files belong to. A template or test data belongs to the nearest package above it.
func owners(all []*testPackage, files []string) []*testPackage {
	byDir := map[string]*testPackage{}
	for _, p := range all {
		byDir[p.dir] = p
	}
	var found []*testPackage
	for _, file := range files {
		dir := path.Dir(file)
		for byDir[dir] == nil && dir != "." {
			dir = path.Dir(dir)
		}
		if p := byDir[dir]; p != nil && !slices.Contains(found, p) {
			found = append(found, p)
		}
	}
	return found
}

// lint runs golangci-lint if it is installed, and otherwise go vet. It runs at the lowest priority,
// so the tests have already compiled most of the packages that it needs.
func lint(packages []*testPackage) error {
	if len(packages) == 0 {
		return nil
	}
	installed, err := filepath.Glob("bin/test/golangci-lint-*")
	if err != nil {
		return err
	}
	args := []string{"-n", "19", "scripts/golangci-lint", "run"}
	if len(installed) == 0 {
		fmt.Println("golangci-lint is missing, so go vet runs instead, which finds less. To install it: scripts/golangci-lint version")
		args = []string{"-n", "19", goProgram(), "vet"}
	}
	for _, p := range packages {
		args = append(args, "./"+p.dir)
	}
	cmd := exec.Command("nice", args...)
	cmd.Stdout = os.Stdout
	cmd.Stderr = os.Stderr
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("lint failed: %w", err)
	}
	return nil
}
