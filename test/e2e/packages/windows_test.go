package packages_test

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/test/framework/server"
)

var windowsProgram = flag.String("wine", "", "the keepmq.exe that TestWindows runs under Wine")

// TestWindows runs testdata/windows.txtar, in which keepmq is the Windows program.
func TestWindows(t *testing.T) {
	if *windowsProgram == "" {
		t.Skip("it needs Wine and minutes of compiling; run make wine")
	}
	wine, err := filepath.Abs("../../../scripts/wine")
	require.OK(t, err)
	keepWineRunning(t, wine)
	appData := sh(t, "../../..", `cd bin/wine/drive_c/users/"$(id -un)"/AppData/Roaming; rm -rf keepmq; printf %s "$PWD"`)
	bin := t.TempDir()
	wrapper := "#!/bin/sh\nexec " + safetext.ShellWords(wine, *windowsProgram) + ` "$@"`
	require.OK(t, os.WriteFile(filepath.Join(bin, "keepmq"), []byte(wrapper), 0o700))
	s := server.Start(t, filepath.Join(t.TempDir(), "data"))
	testscript.Run(t, testscript.Params{
		Files: []string{"testdata/windows.txtar"},
		Setup: func(e *testscript.Env) error {
			e.Setenv("PATH", bin+":"+e.Getenv("PATH"))
			e.Setenv("TMPDIR", os.TempDir()) // Wine's programs find each other there
			e.Setenv("SERVER", fmt.Sprint("https://127.0.0.1:", s.HTTPSPort))
			e.Setenv("BROKER", fmt.Sprint("127.0.0.1:", s.MQTTPort))
			e.Setenv("NO_SERVER", fmt.Sprint("https://127.0.0.1:", server.FreePort(t)))
			e.Setenv("CA", s.CAFile)
			e.Setenv("CODE", s.LoginCode)
			e.Setenv("ORG", s.Org)
			e.Setenv("ROAMING", appData)
			return nil
		},
	})
}

// keepWineRunning holds a shell open during the test. Otherwise Wine would boot for each command.
func keepWineRunning(t *testing.T, wine string) {
	shell := exec.Command(wine, "cmd")
	in, err := shell.StdinPipe()
	require.OK(t, err)
	out, err := shell.StdoutPipe()
	require.OK(t, err)
	require.OK(t, shell.Start())
	t.Cleanup(func() {
		require.OK(t, in.Close())
		_ = shell.Wait() // its exit code means nothing
	})
	_, err = out.Read(make([]byte, 1)) // its greeting
	require.OK(t, err)
}
