package cli

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/base/textfile"
)

// A savedDiff is the last comparison with an organisation.
type savedDiff struct {
	Files    string            `json:"files"` // their digest
	Versions map[string]string `json:"versions"`
	Changes  []string          `json:"changes"`
}

func (e *env) diffFile(r *remote) (string, error) {
	dir, err := e.folder()
	return filepath.Join(dir, "diffs", fmt.Sprintf("%.16x.json", sha256.Sum256([]byte(r.server+" "+r.org)))), err
}

// digestOfFiles hashes the contents of the files. The result does not depend on the files' names, or on the secrets.
func digestOfFiles(files client.ConfigurationFiles) string {
	return fmt.Sprintf("%x", sha256.Sum256([]byte(strings.Join(slices.Sorted(maps.Values(files.Files)), "\x00"))))
}

func changeIDs(plan client.ConfigurationPlan) []string {
	return mapped(plan.Changes, func(change client.ConfigurationChange) string { return change.ID })
}

func (e *env) rememberDiff(r *remote, files client.ConfigurationFiles, plan client.ConfigurationPlan) error {
	name, err := e.diffFile(r)
	if err != nil {
		return err
	}
	text, err := json.Marshal(savedDiff{Files: digestOfFiles(files), Versions: plan.Versions, Changes: changeIDs(plan)})
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(name), 0o700); err != nil {
		return err
	}
	return os.WriteFile(name, text, 0o600)
}

// lastDiff returns the last comparison, or the zero value. If it could not be saved, diff has said so.
func (e *env) lastDiff(r *remote) (last savedDiff) {
	name, err := e.diffFile(r)
	if err != nil {
		return savedDiff{}
	}
	text, err := os.ReadFile(name)
	if err != nil || json.Unmarshal(text, &last) != nil {
		return savedDiff{}
	}
	return last
}

func (e *env) forgetDiff(r *remote) {
	if name, err := e.diffFile(r); err == nil {
		_ = os.Remove(name) // if it stays, a later apply asks for a new comparison
	}
}

// readDiff reads what keepmq diff --json has printed.
func readDiff(name string) (savedDiff, error) {
	text, err := textfile.ReadText(name)
	if err != nil {
		return savedDiff{}, err
	}
	var plan client.ConfigurationPlan
	if json.Unmarshal(text, &plan) != nil || plan.Changes == nil {
		return savedDiff{}, hint("make one with: keepmq diff -f FILE --json > plan.json", "%s is not a comparison", name)
	}
	return savedDiff{Versions: plan.Versions, Changes: changeIDs(plan)}, nil
}

// allows refuses to overwrite an item that has changed since the comparison. If exact, it also refuses any change that was not shown.
func (d savedDiff) allows(plan client.ConfigurationPlan, exact bool) error {
	const advice = "nothing was changed; run keepmq diff with the same flags and organisation, then apply again"
	for _, change := range plan.Changes {
		then, now := d.Versions[change.Title], plan.Versions[change.Title]
		if then != "" && now != "" && then != now {
			return hint(advice, "%s has changed since the comparison", change.Title)
		}
		if exact && !slices.Contains(d.Changes, change.ID) {
			return hint(advice, "the comparison did not show this change as it is now: %s %s", change.Action, change.Title)
		}
	}
	return nil
}
