package command

import (
	"cmp"
	"encoding/json"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/device/jsonata"
)

// Conditions describe a device's replies. Each is a JSONata expression on the reply,
// with the command's name in $name. An empty one is ignored.
type Conditions struct {
	Success string `json:"success"`
	Failure string `json:"failure"`
	Running string `json:"running"`
}

// presetConditions are those of the presets whose devices reply.
var presetConditions = map[string]Conditions{
	"tasmota": { // it answers with the command's name as a key, as in {"POWER1": "ON"}
		Failure: `$exists(WARNING) or $count(*[$type($) = "string" and $contains($, /^(error|failed|invalid|unknown|busy)\b/i)]) > 0`,
		Success: `$count($keys($)[$lowercase($substring($, 0, $length($name))) = $lowercase($name)]) > 0`,
	},
	"shelly": {Failure: `$exists(error)`, Success: `"result" in $keys($)`}, // JSON-RPC
}

// A condition is one of the Conditions, with the status that it gives.
type condition struct {
	name, text string
	status     Status
}

// inOrder returns the conditions that are set. A failure outweighs the others.
func (c Conditions) inOrder() []condition {
	all := []condition{{"failure", c.Failure, Failed}, {"running", c.Running, Delivered}, {"success", c.Success, Succeeded}}
	return slices.DeleteFunc(all, func(x condition) bool { return x.text == "" })
}

func (c Conditions) check() error {
	for _, x := range c.inOrder() {
		if _, err := jsonata.Compile(x.text, "name"); err != nil {
			return errs.E(errs.Invalid, `replies: %s must be a condition such as code = 0 or $ = "OK": %v`, x.name, err)
		}
	}
	return nil
}

// match returns the status of the first condition that a reply meets, or "". broken names a condition
// that gave neither true nor false, which ends the search.
func (c Conditions) match(name string, reply []byte) (status Status, broken string) {
	var document any
	if json.Unmarshal(reply, &document) != nil {
		document = strings.TrimSpace(string(reply))
	}
	budget := jsonata.NewBudget()
	for _, x := range c.inOrder() {
		expression, err := jsonata.Compile(x.text, "name")
		if err != nil {
			return "", x.name
		}
		result, err := expression.EvalAt(budget, map[string]any{"name": name}, document)
		switch {
		case err != nil:
			return "", x.name
		case result == true:
			return x.status, ""
		case result != false && result != nil && result != jsonata.Nothing{}:
			return "", x.name
		}
	}
	return "", ""
}

// judge returns the verdict on a reply. It uses the declared conditions, those of the type's preset, or the usual forms.
func (d Declaration) judge(preset, name string, reply []byte) verdict {
	own := d.definition(name).Replies
	c := Conditions{
		Success: cmp.Or(own.Success, d.Replies.Success),
		Failure: cmp.Or(own.Failure, d.Replies.Failure),
		Running: cmp.Or(own.Running, d.Replies.Running),
	}
	status, broken := c.match(name, reply)
	if broken != "" {
		return verdict{Failed, Assumed, "the type's condition for " + broken + " is neither true nor false for this reply"}
	}
	if status != "" {
		return verdict{status: status}
	}
	usual := usualVerdict(reply)
	if status, _ := presetConditions[preset].match(name, reply); status != "" {
		usual = verdict{status: status}
	}
	switch {
	case usual.status == Delivered && c.Running == "", usual.doubt == Unknown:
		return usual
	case c.Success != "" && c.Failure == "":
		return verdict{status: Failed, reason: "it does not meet the type's condition for success"}
	case c.Success != "":
		return verdict{Failed, Assumed, "it meets none of the type's conditions"}
	case usual.status == Delivered, usual.status == Failed && c.Failure != "": // the type's conditions override the usual forms
		return verdict{status: Succeeded, doubt: Assumed}
	}
	return usual
}
