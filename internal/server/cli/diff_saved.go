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
	"github.com/keepmq/keepmq/internal/server/orgconfig"
)

// A savedDiff is the last comparison with an organisation. An apply of the same files makes no other changes.
type savedDiff struct {
	Files   string   `json:"files"` // their digest
	Prune   bool     `json:"prune"`
	Changes []string `json:"changes"`
}

func (e *env) diffFile(r *remote) (string, error) {
	dir, err := e.folder()
	return filepath.Join(dir, "diffs", fmt.Sprintf("%.16x.json", sha256.Sum256([]byte(r.server+" "+r.org)))), err
}

// digestOfFiles does not depend on how the files were named, nor on their secrets.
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
	text, err := json.Marshal(savedDiff{Files: digestOfFiles(files), Prune: files.Prune, Changes: changeIDs(plan)})
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(name), 0o700); err != nil {
		return err
	}
	return os.WriteFile(name, text, 0o600)
}

// lastDiff returns the last comparison, if it was of these files.
func (e *env) lastDiff(r *remote, files client.ConfigurationFiles) (last savedDiff, found bool) {
	name, err := e.diffFile(r)
	if err != nil {
		return last, false
	}
	text, err := os.ReadFile(name)
	if err != nil || json.Unmarshal(text, &last) != nil { // diff has said that it could not save it
		return last, false
	}
	return last, last.Files == digestOfFiles(files)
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
	return savedDiff{Prune: true, Changes: changeIDs(plan)}, nil
}

// allows refuses a plan with a change that the comparison did not show. One without --prune says nothing about deletions.
func (d savedDiff) allows(plan client.ConfigurationPlan) error {
	for _, change := range plan.Changes {
		if !slices.Contains(d.Changes, change.ID) && (d.Prune || change.Action != orgconfig.Delete) {
			return hint("nothing was changed; look at it with keepmq diff, then apply again",
				"%s has changed since the comparison, in the organisation or in your files and variables", change.Title)
		}
	}
	return nil
}
