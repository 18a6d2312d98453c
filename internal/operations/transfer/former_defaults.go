package transfer

import (
	"bufio"
	"bytes"
	"encoding/json"
	"maps"
	"slices"

	"github.com/keepmq/keepmq/internal/iam/formerdefaults"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
)

// An auditRecord is the part of an exported audit record that can show a choice.
type auditRecord struct {
	Action, Target string
	Detail         map[string]any
}

// auditRecords returns the export's audit records with some actions. A log that is missing or damaged has none.
func (a *Archive) auditRecords(actions ...string) (all []auditRecord) {
	f, err := a.files.Open(auditFile)
	if err != nil {
		return nil
	}
	defer f.Close()
	lines := bufio.NewScanner(f)
	lines.Buffer(nil, maxLine)
	for lines.Scan() {
		if !slices.ContainsFunc(actions, func(action string) bool { return bytes.Contains(lines.Bytes(), []byte(action)) }) {
			continue
		}
		var entry struct{ Record auditRecord }
		if json.Unmarshal(lines.Bytes(), &entry) == nil && slices.Contains(actions, entry.Record.Action) {
			all = append(all, entry.Record)
		}
	}
	if lines.Err() != nil {
		return nil
	}
	return all
}

// limitParts has the kind of client that each part with limits is for.
var limitParts = map[string]string{"limits": "", "limits-of-devices": "devices", "limits-of-gateways": "gateways", "limits-of-applications": "applications"}

// withoutFormerDefaults returns a function that removes from a part's lines the limits that an older release stored unasked.
func (a *Archive) withoutFormerDefaults(part string) (func(object) object, error) {
	kind, hasLimits := limitParts[part]
	if a.Manifest.ChosenLimits || !hasLimits && part != "types" {
		return func(line object) object { return line }, nil
	}
	var choices formerdefaults.Choices
	for _, r := range a.auditRecords(formerdefaults.Actions...) {
		choices.Add(r.Action, r.Target, r.Detail)
	}
	if !hasLimits {
		return func(typ object) object {
			var m struct{ Register int }
			if typ.Child("mapping").Decode(&m) != nil || !choices.UnchosenRegister(typ.Text("id"), m.Register) {
				return typ
			}
			return typ.With("mapping", without(typ.Child("mapping"), "register"))
		}, nil
	}
	set, err := a.setLimits()
	unchosen := choices.UnchosenLimits(set)[kind]
	return func(line object) object {
		if limit, known := quota.Named(line.Text("name")); known && slices.Contains(unchosen, limit) {
			return without(line, "set")
		}
		return line
	}, err
}

// setLimits returns the numeric limits that the export has set, by kind of client.
func (a *Archive) setLimits() (map[string]quota.Limits, error) {
	set := map[string]quota.Limits{}
	for part, kind := range limitParts {
		err := a.each(part, func(line object) error {
			var value int64
			if limit, known := quota.Named(line.Text("name")); known && json.Unmarshal(line["set"], &value) == nil {
				set[kind] = set[kind].With(limit, value)
			}
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	return set, nil
}

func without(line object, field string) object {
	line = maps.Clone(line)
	delete(line, field)
	return line
}
