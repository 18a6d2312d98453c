package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestExistingCredentialFileBecomesPrivate(t *testing.T) {
	file := credentialFile{name: filepath.Join(t.TempDir(), "secrets.csv")}
	if err := os.WriteFile(file.name, []byte("kind,name,login,secret\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	if err := file.open(); err != nil {
		t.Fatal(err)
	}
	if err := file.close(); err != nil {
		t.Fatal(err)
	}
	info, err := os.Stat(file.name)
	if err != nil {
		t.Fatal(err)
	}
	if info.Mode().Perm() != 0o600 {
		t.Errorf("the file has the mode %v", info.Mode())
	}
}

func TestCredentialFileMustBeRegular(t *testing.T) {
	dir := t.TempDir()
	file := credentialFile{name: filepath.Join(dir, "link.csv")}
	if err := os.Symlink(filepath.Join(dir, "elsewhere.csv"), file.name); err != nil {
		t.Fatal(err)
	}
	err := file.open()
	if err == nil || !strings.Contains(err.Error(), "not a regular file") {
		t.Errorf("opening a link gave %v", err)
	}
}
