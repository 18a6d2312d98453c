package cli

import (
	"fmt"
	"runtime"

	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/internal/base/release"
)

func versionCommand(e *env) *cobra.Command {
	return &cobra.Command{
		Use: "version", Short: "Print the version of this program", Args: args(0, 0),
		RunE: func(*cobra.Command, []string) error {
			if e.json {
				_, err := fmt.Fprintf(e.out, "{\n  \"release\": %q,\n  \"version\": %q,\n  \"go\": %q,\n  \"platform\": %q\n}\n",
					release.Number(), version(), runtime.Version(), runtime.GOOS+"/"+runtime.GOARCH)
				return err
			}
			_, err := fmt.Fprintf(e.out, "keepmq %s (%s, %s/%s) release %s\n", version(), runtime.Version(), runtime.GOOS, runtime.GOARCH, release.Number())
			return err
		},
	}
}

func version() string { return release.Version() }
