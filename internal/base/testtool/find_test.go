package testtool

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
)

func TestCacheIsInTheRepositoryAndOnThePath(t *testing.T) {
	want, err := filepath.Abs("../../../bin/test/debian")
	require.OK(t, err)
	if Cache != want {
		t.Errorf("Cache is %s, want %s", Cache, want)
	}
	if !slices.Contains(filepath.SplitList(os.Getenv("PATH")), want+"/bin") {
		t.Errorf("PATH lacks the wrappers: %s", os.Getenv("PATH"))
	}
}

func TestFind(t *testing.T) {
	original := Cache
	t.Cleanup(func() { Cache = original })
	Cache = t.TempDir()
	for _, name := range []string{"bin/toold", "root/usr/sbin/toold", "root/usr/lib/tool/15/tool.so", "root/usr/lib/tool/16/tool.so"} {
		file := filepath.Join(Cache, name)
		require.OK(t, os.MkdirAll(filepath.Dir(file), 0o700))
		require.OK(t, os.WriteFile(file, nil, 0o600))
	}
	for name, want := range map[string]string{
		"toold":                   Cache + "/bin/toold",
		"/usr/sbin/toold":         Cache + "/bin/toold",
		"/usr/lib/tool/*/tool.so": Cache + "/root/usr/lib/tool/16/tool.so",
		"/bin/sh":                 "/bin/sh",
		"no-such-tool":            "",
		"/usr/lib/no-such-tool":   "",
	} {
		if got := Find(name); got != want {
			t.Errorf("%s: got %q, want %q", name, got, want)
		}
	}
}
