package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/textfile"
	"github.com/keepmq/keepmq/internal/edge/plan"
	"github.com/keepmq/keepmq/internal/edge/template"
)

func edgeVariablesCommand(e *env) *cobra.Command {
	return group("variables", "Set what differs between the devices of a fleet", variablesShow(e), variablesSet(e), variablesUnset(e), variablesImport(e))
}

// readUpTo reads a file of at most limit bytes.
func readUpTo(name string, limit int) ([]byte, error) {
	f, err := textfile.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	content, err := io.ReadAll(io.LimitReader(f, int64(limit)+1))
	if len(content) > limit {
		return nil, fmt.Errorf("%s is larger than %d KiB", name, limit>>10)
	}
	return content, err
}

// parseAssignments reads arguments of the form NAME=VALUE.
func parseAssignments(c *cobra.Command, all []string) (map[string]string, error) {
	values := map[string]string{}
	for _, assignment := range all {
		name, value, found := strings.Cut(assignment, "=")
		if !found {
			return nil, usage(c, "%q must be NAME=VALUE", assignment)
		}
		if err := template.CheckVariable(name, value); err != nil {
			return nil, err
		}
		values[name] = value
	}
	return values, nil
}

func variablesShow(e *env) *cobra.Command {
	print := func(x client.EdgeVariables) error {
		fleet := first(x.Fleet, "none")
		if x.Manual && x.Fleet != "" {
			fleet += ", but it was configured by hand"
		}
		facts := []string{"Device", x.Device, "Fleet", fleet}
		for _, name := range slices.Sorted(maps.Keys(x.Values)) {
			facts = append(facts, "Variable", name+"="+x.Values[name])
		}
		return e.facts(facts...)
	}
	return showCommand(e, "show DEVICE", "Show a device's fleet and variables", op.GetEdgeVariables, print)
}

func variablesSet(e *env) *cobra.Command {
	c := newCommand("set DEVICE NAME=VALUE...", "Set variables of a device", args(2, 1+template.MaxVariables))
	c.Example = "  keepmq edge variables set pump-7 host=192.168.1.17 unit=3"
	return e.withOrg(c, func(_ context.Context, r *remote, a []string) error {
		values, err := parseAssignments(c, a[1:])
		if err != nil {
			return err
		}
		return e.changeVariables(c, r, client.EdgeVariableChange{Device: a[0], Set: values})
	})
}

func variablesUnset(e *env) *cobra.Command {
	c := newCommand("unset DEVICE NAME...", "Remove variables of a device, so that the defaults apply", args(2, 1+template.MaxVariables))
	return e.withOrg(c, func(_ context.Context, r *remote, a []string) error {
		return e.changeVariables(c, r, client.EdgeVariableChange{Device: a[0], Unset: a[1:]})
	})
}

func variablesImport(e *env) *cobra.Command {
	c := newCommand("import FILE", "Set variables of many devices from a CSV file", args(1, 1))
	c.Long = `Set variables of many devices from a CSV file.

The file has a column "device", and one for each variable. An empty cell
removes the variable. Variables without a column stay as they are.`
	return e.withOrg(c, func(_ context.Context, r *remote, a []string) error {
		file, err := readUpTo(a[0], template.MaxSheetSize)
		if err != nil {
			return err
		}
		text, err := textfile.Sheet(file)
		if err != nil {
			return fmt.Errorf("%s: %w", a[0], err)
		}
		if text == "" {
			return fmt.Errorf("%s is empty", a[0])
		}
		return e.sendVariables(c, r, client.EdgeVariableChanges{Csv: text})
	})
}

func (e *env) changeVariables(c *cobra.Command, r *remote, change client.EdgeVariableChange) error {
	return e.sendVariables(c, r, client.EdgeVariableChanges{Devices: []client.EdgeVariableChange{change}})
}

// sendVariables stores changes, and fails if a device cannot use the result.
func (e *env) sendVariables(c *cobra.Command, r *remote, changes client.EdgeVariableChanges) error {
	result, err := r.api().SetEdgeVariables(c.Context(), r.org, changes)
	if err != nil {
		return err
	}
	err = e.result(result, func() error {
		return errors.Join(e.done("Changed the variables of %d of %d devices.", result.Changed, result.Named), e.printFleetDevices(result.Devices))
	})
	if len(result.Unused) > 0 {
		e.note("The fleet's template does not use %s; check the spelling.", strings.Join(result.Unused, ", "))
	}
	for _, name := range result.Stopped {
		e.note("The fleet %s sends nothing until you run: keepmq edge fleet resume %[1]s", name)
	}
	if err == nil && result.Invalid > 0 {
		return hint("the values are stored, and those devices keep what they run until you correct them",
			"%d of %d devices cannot get their fleet's configuration", result.Invalid, result.Named)
	}
	return err
}

// checkTemplatesToo extends the command "edge check", which the agent has as well.
func checkTemplatesToo(check *cobra.Command) {
	var assignments []string
	checkConfiguration := check.RunE
	check.Short = "Check a configuration or a template for mistakes"
	check.Flags().StringArrayVar(&assignments, "set", nil, "a value for a variable of a template, as NAME=VALUE")
	check.RunE = func(c *cobra.Command, a []string) error {
		file, err := readUpTo(a[0], 2*plan.MaxSize+2)
		text := plan.Clean(string(file))
		_, asConfiguration := plan.Parse(text) // a plain configuration may have ${ in its strings
		if err != nil || len(assignments) == 0 && (asConfiguration == nil || !template.Is(text)) {
			return checkConfiguration(c, a)
		}
		values, err := parseAssignments(c, assignments)
		if err != nil {
			return err
		}
		t, err := template.Parse(text)
		if err != nil {
			return fmt.Errorf("%s: %w", a[0], err)
		}
		for name := range values {
			if !slices.Contains(t.Names(), name) {
				return fmt.Errorf("%s does not use the variable %s", a[0], name)
			}
		}
		example := template.Device{Type: "type", ID: "id", Values: values}
		if missing := t.Missing(example); len(missing) > 0 {
			return hint("give examples, as in --set "+missing[0]+"=VALUE", "%s cannot be checked without a value for %s", a[0], strings.Join(missing, ", "))
		}
		if _, err := t.Render(example); err != nil {
			return fmt.Errorf("%s: %s", a[0], strings.NewReplacer(" | ", "\n  ", "not valid: ", "not valid:\n  ").Replace(errs.Message(err)))
		}
		c.PrintErrf("The template is valid with these values. Variables: %s.\n", first(strings.Join(t.Names(), ", "), "none"))
		return nil
	}
}
