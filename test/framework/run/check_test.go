package main

import (
	"os/exec"
	"slices"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/base/testtier"
	"github.com/keepmq/keepmq/internal/base/testtool"
)

func TestChangedPackages(t *testing.T) {
	testtier.Mark(t, testtier.Slow, testtier.NoRace)
	testtool.Need(t, "git")
	root := writeFiles(t, map[string]string{"a/a.go": "package a", "a/b/b.go": "package b", "c/c.go": "package c", "README.md": "text"})
	commit := func() {
		t.Helper()
		const script = "git init -q; git add -A; git -c user.name=test -c user.email=test@example.com -c commit.gpgsign=false commit -qm change"
		cmd := exec.Command("sh", "-ec", script)
		cmd.Dir = root
		require.OK(t, cmd.Run())
	}
	expect := func(want ...string) {
		t.Helper()
		all, err := readPackages(root)
		require.OK(t, err)
		files, err := changedFiles(root)
		require.OK(t, err)
		var got []string
		for _, p := range owners(all, files) {
			got = append(got, p.dir)
		}
		slices.Sort(got)
		if !slices.Equal(got, want) {
			t.Errorf("the changed packages are %v, want %v", got, want)
		}
	}
	commit()
	writeFile(t, root, "README.md", "more text")
	expect()
	writeFile(t, root, "a/b/b.go", "package b // changed")
	expect("a/b")
	writeFile(t, root, "c/testdata/neue Datei ä.txt", "not added yet")
	expect("a/b", "c")
	commit()
	expect("a/b", "c")
}
