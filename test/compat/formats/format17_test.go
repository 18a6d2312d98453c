package formats

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/test/framework/fixture"
)

// The last release with format 17 wrote this folder, a backup of it, and an export of plain1. It is a single server
// with all that TestFormat15 lists. The user idle has an offline session that lasts ten years, with a full queue of three messages.
func TestFormat17(t *testing.T) {
	t.Parallel()
	d := unpack(t, "format17")
	d.Org = "plain1"
	keepsRefusing(d)
	restore(d)
	keepsRefusing(d)
}

func keepsRefusing(d *fixture.Installation) {
	d.Start()
	defer d.Server.Kill()
	address := fmt.Sprint("https://localhost:", d.Server.HTTPSPort)
	asSaved(d, "three cold rooms in Bremen\n", "login", "--server", address, "--email", "admin@example.com")
	for _, step := range []struct{ line, want string }{
		{"queue list", `100% +3 +0 +refuse .*user:plain1:idle`},
		{"limit unset client.queue_full", `refuse +- +refuse`},
		{"org create New --id newer1 --profile plain", `newer1`},
		{"limit list --org newer1", `client.queue_full +drop_oldest`},
		{"org import export.zip --id moved1 --new-secrets", `moved1`},
		{"limit list --org moved1", `client.queue_full +refuse +refuse`},
		{"limit set --user idle client.queue_full=drop_oldest", `drop_oldest +drop_oldest +refuse`},
	} {
		if got := asSaved(d, "", strings.Fields(step.line)...); !regexp.MustCompile(step.want).MatchString(got) {
			d.T.Errorf("keepmq %s: no %q in:\n%s", step.line, step.want, got)
		}
	}
	d.Await("the offline session drops", func() bool { return strings.Contains(asSaved(d, "", "queue", "list"), "drop_oldest") })
}
