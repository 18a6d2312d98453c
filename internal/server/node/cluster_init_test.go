package node

import (
	"log/slog"
	"os"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/server/config"
)

// A request that separate roles cannot carry out must not keep them from starting.
func TestInitWithSeparateRoles(t *testing.T) {
	c := config.Default()
	c.Data, c.Roles = t.TempDir(), []string{config.RoleIdentity}
	f := &folder{path: c.Data}
	require.OK(t, f.write(initFile, []byte(`{"groups": 1}`), 0o600))
	err := InitIfRequested(t.Context(), c, slog.New(slog.DiscardHandler))
	why, _ := os.ReadFile(f.join(initFailedFile))
	if err != nil || !f.lacks(initFile) || !f.lacks(messagesFolder) || string(why) != config.ErrClusterRoles.Error() {
		t.Errorf("%v, and the reason is %q", err, why)
	}
}
