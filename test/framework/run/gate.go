package main

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
)

// chooseSlice returns the slice that the variable SLICE names, or else that of the commit that is checked out.
func chooseSlice() (*part, error) {
	if name := os.Getenv("SLICE"); name != "" {
		i := slices.IndexFunc(sliceParts, func(p *part) bool { return p.name == name })
		if i < 0 {
			return nil, fmt.Errorf("SLICE is %q; choose one of %s", name, strings.Join(namesOf(sliceParts), ", "))
		}
		return sliceParts[i], nil
	}
	commit, err := exec.Command("git", "rev-parse", "HEAD").Output()
	if err != nil {
		return nil, fmt.Errorf("the commit chooses the slice, but git names none (%w); set SLICE to one of %s", err, strings.Join(namesOf(sliceParts), ", "))
	}
	return sliceOf(strings.TrimSpace(string(commit))), nil
}

// sliceOf returns a commit's slice. It needs no history, so a shallow clone gets the same.
func sliceOf(commit string) *part { return sliceParts[int(hash(commit)/256)%len(sliceParts)] }

func printSlice(out io.Writer, slice *part) {
	fmt.Fprintf(out, "The slice is %s, one of %d: %s.\n", slice.name, len(sliceParts), slice.about)
	fmt.Fprintf(out, "To repeat the slice: %s\n", repeatCommand(slice.name))
	fmt.Fprintf(out, "To repeat the gate:  SLICE=%s .ci/run\n", slice.name)
}

// gate runs the stages of .ci/run that follow make test: the linters, the core and one slice.
func gate(out io.Writer) error {
	slice, err := chooseSlice()
	if err != nil {
		return err
	}
	quick, err := loadOutcome(quickPart.name)
	if err != nil {
		return fmt.Errorf("run make test first, as .ci/run does: %w", err)
	}
	packages, err := readPackages(".")
	if err != nil {
		return err
	}
	outcomes := runParts(out, slices.Concat([]*part{lintPart}, coreParts, []*part{slice}), packages)
	printSlice(out, slice)
	return summarise(out, "gate", append([]outcome{quick}, outcomes...))
}
