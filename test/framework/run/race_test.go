package main

import (
	"os/exec"
	"strings"
	"testing"
)

func TestRaceBuildDropsOnlyThePatterns(t *testing.T) {
	own, err := exec.Command(repository + "/scripts/goflags").Output()
	must(t, err)
	t.Setenv("GOFLAGS", string(own)+" '-exec=/bin/env a'")
	got := strings.Join(strings.Fields(strings.Join(raceEnvironment(), " ")), " ")
	if !strings.HasSuffix(got, "GOFLAGS=-trimpath -gcflags=all=-dwarf=false '-exec=/bin/env a'") {
		t.Errorf("the environment is %s", got)
	}
}
