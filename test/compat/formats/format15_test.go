package formats

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/test/framework/fixture"
)

// The last release with format 15 wrote this folder, and a backup of it. It has all that TestFormat14 lists,
// the group north with a condition, and the dashboard Pumps with a link, whose path is in the file link.
func TestFormat15(t *testing.T) {
	t.Parallel()
	d := unpack(t, "format15")
	d.Org = "plain1"
	keepsDashboards(d)
	restore(d)
	keepsDashboards(d)
}

func keepsDashboards(d *fixture.Installation) {
	d.Start()
	defer d.Server.Kill()
	address := fmt.Sprint("https://localhost:", d.Server.HTTPSPort)
	asSaved(d, "three cold rooms in Bremen\n", "login", "--server", address, "--email", "admin@example.com")
	for line, want := range map[string]string{
		"group list":                  `north +1 `,
		"dashboard export Pumps":      `(?s)"range": "7d".*"combine": "max"`,
		"device export --group north": `pump,p7,`,
		"alarm export --all":          `gzxe6qlia5`,
		"dashboard link create Pumps --embed https://a.example --embed https://b.example": `in: +https://a.example https://b.example`,
	} {
		if got := asSaved(d, "", strings.Fields(line)...); !regexp.MustCompile(want).MatchString(got) {
			d.T.Errorf("keepmq %s: no %q in:\n%s", line, want, got)
		}
	}
	if expiry := time.Date(2027, 12, 29, 0, 0, 0, 0, time.UTC); time.Now().Before(expiry) {
		d.Get(`(?s)^200.*Pumps.*p7`, strings.TrimSpace(d.Read("link")))
	}
}
