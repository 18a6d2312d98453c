package cli

import (
	"context"
	"io"

	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/client"
)

func orgDump(e *env) *cobra.Command {
	var file string
	c := newCommand("dump [ORG]", "Print the configuration as a file for keepmq diff and keepmq apply", args(0, 1))
	c.Example = "  keepmq org dump > fleet.yaml"
	c.Flags().StringVarP(&file, "out", "o", "", "write it to this file, in UTF-8 whatever the shell")
	return e.withNamedOrg(c, func(ctx context.Context, r *remote, _ []string) error {
		dump, err := r.api().DumpConfiguration(ctx, r.org)
		if err != nil {
			return err
		}
		for _, what := range dump.LeftOut {
			e.note("Left out: %s", what)
		}
		e.printNotes(dump.Notes)
		write := func(w io.Writer) error {
			_, err := io.WriteString(w, dump.Text)
			return err
		}
		if file != "" {
			return replaceFile(file, write)
		}
		return e.result(dump, func() error { return write(e.out) })
	})
}

func orgSchema(e *env) *cobra.Command {
	c := newCommand("schema [ORG]", "Print the JSON Schema of configuration files, for an editor", args(0, 1))
	c.Example = "  keepmq org schema > keepmq.schema.json"
	return e.withNamedOrg(c, func(ctx context.Context, r *remote, _ []string) error {
		schema, err := r.api().GetConfigurationSchema(ctx, r.org)
		if err != nil {
			return err
		}
		return e.printJSON([]byte(schema.Text))
	})
}

func orgConfigured(e *env) *cobra.Command {
	head := []string{"SECTION", "NAME", "FILE", "CONFIGURATION", "IF DROPPED"}
	return listCommand(e, "configured", "List what comes from configuration files", op.ListConfiguredItems, head, func(x client.ConfiguredItem) []string {
		dropped := "it stays"
		if x.Prunable {
			dropped = "--prune deletes it"
		}
		return []string{x.Section, x.Name, x.File, x.Configuration, dropped}
	})
}
