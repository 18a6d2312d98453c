package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
)

func TestExistingCredentialFileBecomesPrivate(t *testing.T) {
	file := credentialFile{name: filepath.Join(t.TempDir(), "secrets.csv")}
	require.OK(t, os.WriteFile(file.name, []byte("kind,name,login,secret\n"), 0o644))
	require.OK(t, file.open())
	require.OK(t, file.close())
	info, err := os.Stat(file.name)
	require.OK(t, err)
	if info.Mode().Perm() != 0o600 {
		t.Errorf("the file has the mode %v", info.Mode())
	}
}

func TestCredentialFileMustBeRegular(t *testing.T) {
	dir := t.TempDir()
	file := credentialFile{name: filepath.Join(dir, "link.csv")}
	require.OK(t, os.Symlink(filepath.Join(dir, "elsewhere.csv"), file.name))
	err := file.open()
	if err == nil || !strings.Contains(err.Error(), "not a regular file") {
		t.Errorf("opening a link gave %v", err)
	}
}
