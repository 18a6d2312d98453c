package cli

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/operations/orgconfig"
)

// errDifferent makes keepmq diff end with exitDifferent, and is not printed.
var errDifferent = errors.New("the organisation differs from the files")

const exitDifferent = 3

// configFlags are the flags that diff and apply share.
type configFlags struct {
	files []string
	prune bool
}

func (f *configFlags) addTo(c *cobra.Command) {
	c.Flags().StringArrayVarP(&f.files, "file", "f", nil, "a YAML file, a folder of them, or - for standard input; may be repeated")
	c.Flags().BoolVar(&f.prune, "prune", false, "include the deletion of what an earlier apply created, and the files no longer have")
	c.PreRunE = func(c *cobra.Command, _ []string) error {
		if len(f.files) == 0 {
			return usage(c, "name a file or a folder with -f")
		}
		return nil
	}
}

// plan reads the files and has the server compare them. It prints their mistakes.
func (f *configFlags) plan(ctx context.Context, e *env, r *remote) (files client.ConfigurationFiles, plan client.ConfigurationPlan, err error) {
	in, err := orgconfig.Load(f.files, e.in, e.getenv)
	if err != nil {
		return files, plan, err
	}
	if !e.json {
		e.notePlace()
	}
	files = client.ConfigurationFiles{Files: in.Files, Values: in.Values, Prune: f.prune}
	plan, err = r.api().PlanConfiguration(ctx, r.org, files)
	if err != nil || len(plan.Mistakes) == 0 {
		return files, plan, err
	}
	err = e.result(plan, func() error {
		for _, m := range plan.Mistakes {
			e.note("%s%s", filePosition(m.File, m.Line), m.Message)
		}
		return nil
	})
	return files, plan, errors.Join(err, errors.New("the configuration has mistakes; nothing was changed"))
}

// filePosition begins a message as compilers do, so that editors link it.
func filePosition(file string, line int64) string {
	switch {
	case file == "":
		return ""
	case line == 0:
		return file + ": "
	}
	return fmt.Sprintf("%s:%d: ", file, line)
}

func diffCommand(e *env) *cobra.Command {
	var f configFlags
	c := newCommand("diff -f FILE", "Show what keepmq apply would change", args(0, 0))
	c.Long = c.Short + ".\n\nThe exit code is 0 without differences, 3 with differences, and 1 for a mistake or a failure."
	c.Example = "  keepmq diff -f fleet.yaml --org Production"
	f.addTo(c)
	return e.withOrg(c, func(ctx context.Context, r *remote, _ []string) error {
		files, plan, err := f.plan(ctx, e, r)
		if err != nil {
			return err
		}
		if err := e.result(plan, func() error { return e.printPlan(plan) }); err != nil {
			return err
		}
		if err := e.rememberDiff(r, files, plan); err != nil {
			e.note("This comparison is not saved, so keepmq apply will make its own: %v", err)
		}
		if len(plan.Changes) > 0 {
			return errDifferent
		}
		return nil
	})
}

func (e *env) printPlan(plan client.ConfigurationPlan) error {
	counts := map[string]int{}
	for _, change := range plan.Changes {
		counts[change.Action]++
		fmt.Fprintln(e.out, printable(filePosition(change.File, change.Line)+change.Action+" "+change.Title))
		for _, line := range change.Diff {
			fmt.Fprintln(e.out, "  "+printable(line))
		}
		for _, sentence := range change.Impact {
			fmt.Fprintln(e.out, "  ! "+printable(sentence))
		}
		if change.Denied != "" {
			fmt.Fprintln(e.out, "  ! You may not make this change: "+printable(change.Denied))
		}
		fmt.Fprintln(e.out)
	}
	e.printNotes(plan.Notes)
	if len(plan.Changes) == 0 {
		return e.done("No differences.")
	}
	return e.done("%d to create, %d to update, %d to delete.", counts[orgconfig.Create], counts[orgconfig.Update], counts[orgconfig.Delete])
}

func (e *env) printNotes(notes []string) {
	for _, note := range notes {
		e.noteOnce("Note: %s", note)
	}
}
