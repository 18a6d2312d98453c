// Package transfer exports an organisation as a zip file in open formats, and imports such a file.
//
// Both directions use the REST API. So an export has the documented shapes and no secret that the API would not show, and an import is
// checked and audited like any other change. An export is not a snapshot: changes that are made while it runs may or may not be included.
//
// The exceptions are what only Watson's API shows (direct.go) and, on request, the hashes of secrets (envelope.go).
//
// An import gives nobody more than they had. The organisation is disabled until every restriction is in place.
package transfer

import (
	"time"

	"github.com/keepmq/keepmq/internal/storage/resource"
)

// format is the version of the files' layout. New files and fields do not change it.
const format = 1

// The files that are not parts.
const (
	manifestFile   = "manifest.json"
	readingsFile   = "readings.csv"
	aggregatesFile = "aggregates.csv"
	unitsFile      = "earlier_units.csv"
	auditFile      = "audit.jsonl"
)

// A Manifest describes an export.
type Manifest struct {
	Format  int            `json:"keepmq_export"`
	Org     string         `json:"org"`
	Created time.Time      `json:"created"`
	Lines   map[string]int `json:"lines"` // of each part's file; a part without any has no file

	LeftOut []string `json:"left_out,omitempty"` // the kinds of data that no file has

	// ChosenRetention says that the retention is the owner's. Exports up to release 0.19 have the defaults of their time instead.
	ChosenRetention bool `json:"chosen_retention,omitempty"`
	// ChosenLimits says the same of the limits, and of the number of devices that each type registers.
	ChosenLimits bool `json:"chosen_limits,omitempty"`

	SecretsFor string `json:"secrets_for,omitempty"` // the move key of the server that can open its secrets
	Secrets    int    `json:"secrets,omitempty"`     // how many holders those are of
}

// An object is a line of an export, or the body of a request.
type object = resource.Object

// artifactFile returns where an export has an artifact's content.
func artifactFile(artifact object) string { return artifact.Path("artifacts/{name}/{version}") }
