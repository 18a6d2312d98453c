package tools

import (
	"os"
	"os/exec"
	"testing"

	"github.com/keepmq/keepmq/internal/base/testtool"
)

// Like Debian's headless Chromium, the package "tool" needs a file of "tool-common" beside its program.
// Whatever the machine has installed, the unpacked tool must work, and the C library must stay out.
func TestUnpackDebian(t *testing.T) {
	testtool.Need(t, "apt-get", "dpkg-deb")
	for name, installed := range map[string]string{
		"a bare machine":             "libc=2",
		"the same version of a part": "libc=2 tool-common=2 tool-desktop=2",
		"an older version of a part": "libc=1 tool-common=1 tool-desktop=1",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			for _, script := range []string{"testdata/unpack.sh", "../../../scripts/unpack-debian"} {
				if _, err := os.Stat(script); err != nil { // this also makes go test notice a change of the script
					t.Fatal(err)
				}
			}
			cmd := exec.CommandContext(t.Context(), "bash", "testdata/unpack.sh", t.TempDir(), installed)
			if out, err := cmd.CombinedOutput(); err != nil {
				t.Errorf("%v\n%s", err, out)
			}
		})
	}
}
