package repeatflag

import (
	"fmt"
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"github.com/keepmq/keepmq/internal/base/require"
)

func TestResolve(t *testing.T) {
	t.Parallel()
	for line, want := range map[string]string{
		"--at 1 --at=1 -a1":                "1  []",
		"--at 1 -a 2":                      "--at takes one value, but is given 2 different ones; make two",
		"--quiet --quiet=true":             "  []",
		"--quiet --quiet=false":            "--quiet takes one value, but is given 2 different ones; give it once",
		"--days mon --days fri --days mon": " mon,fri []",
		"--days mon --days=":               "--days is given both with a value and empty; leave out one of them",
		"--to a --to b":                    "  [a b]",
		"--at 1 -- --at 2":                 "1  []",
	} {
		flags := pflag.NewFlagSet("test", pflag.ContinueOnError)
		at, days, to := flags.StringP("at", "a", "", ""), flags.String("days", "", ""), flags.StringSlice("to", nil, "")
		flags.Bool("quiet", false, "")
		Join(flags, "days", ",")
		Advise(flags, "make two", "at")
		require.OK(t, flags.Parse(strings.Fields(line)))
		err := Resolve(flags, strings.Fields(line))
		got := fmt.Sprintf("%s %s %v", *at, *days, *to)
		if err != nil {
			got = err.Error()
		}
		if got != want {
			t.Errorf("%s: got %q, want %q", line, got, want)
		}
	}
}
