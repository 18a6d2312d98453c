package packages_test

import (
	"os"
	"regexp"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
)

// testSignature signs a copy of the checksums, and verifies it with the manual's commands.
func testSignature(t *testing.T, dist string) {
	manual, err := os.ReadFile("../../../docs/guides/install.md")
	require.OK(t, err)
	verify := regexp.MustCompile("(?s)```sh\n(echo \"release .*?)\n```").FindSubmatch(manual)
	if verify == nil {
		t.Fatal("the manual does not show how to verify a release")
	}
	work := t.TempDir()
	sh(t, "../../..", `cp "$2"/SHA256SUMS "$2"/*.cdx.json "$1"
		ssh-keygen -q -t ed25519 -N '' -C 'a comment' -f "$1/release"
		scripts/sign-checksums "$1/release" "$1"`, work, dist)
	has(t, sh(t, work, string(verify[1])), `Good "keepmq-release" signature`, ".cdx.json: OK")

	for _, tamper := range []string{
		`echo >>SHA256SUMS`,
		`for f in *.cdx.json; do echo >>"$f"; done`,
		`rm release release.pub; ssh-keygen -q -t ed25519 -N '' -f release`,
	} {
		script := `cp -r "$1"/. . && ` + tamper + "\nif (" + string(verify[1]) + "); then echo accepted; else echo refused; fi"
		has(t, sh(t, t.TempDir(), script, work), "refused")
	}
}
