package cli

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/internal/base/require"
)

func TestOrgFlagIsNotIgnoredInSilence(t *testing.T) {
	t.Setenv("KEEPMQ_CONFIG_DIR", t.TempDir())
	t.Setenv("KEEPMQ_SERVER", "")
	const refused, warned = "leave out --org", "--org has no effect"
	for line, want := range map[string]string{
		"audit retention 300 --org Globex":  refused,
		"audit retention --org Globex":      warned,
		"audit retention 300":               "",
		"audit list --org Globex":           "",
		"backup keep --days 1 --org Globex": refused,
		"backup keep --org Globex":          warned,
		"backup create --to x --org Globex": warned,
		"backup create --org Globex":        warned,
		"backup drill --org Globex":         warned,
		"backup drop x y --org Globex":      warned,
		"monitor create x --org Globex":     warned,
		"person delete x --org Globex":      warned,
		"server-certificate list --org x":   "",
	} {
		var out strings.Builder
		e := newEnv(strings.NewReader(""), &out, &out)
		e.line = strings.Fields(line)
		cmd := root(e)
		eachCommand(cmd, func(c *cobra.Command) { c.RunE = func(*cobra.Command, []string) error { return nil } })
		cmd.SetArgs(e.line)
		err := cmd.ExecuteContext(t.Context())
		require.OK(t, e.errw.Flush())
		got := out.String()
		if err != nil {
			got += err.Error()
		}
		if !strings.Contains(got, want) || (got == "") != (want == "") || (err != nil) != (want == refused) {
			t.Errorf("%s: got %q, want %q", line, got, want)
		}
	}
}

func TestServerWideCommandsExist(t *testing.T) {
	found := map[string]bool{}
	eachCommand(root(&env{}), func(c *cobra.Command) { found[commandName(c)] = isServerWide(c) })
	for _, name := range serverWide {
		if !found[name] {
			t.Errorf("there is no command %q", name)
		}
	}
}
