package browser

import (
	"path/filepath"
	"strings"
	"testing"

	keepmq "github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/test/framework/server"
)

func TestUploadResumes(t *testing.T) {
	t.Parallel()
	s := server.Start(t, filepath.Join(t.TempDir(), "data"))
	abandoned := keepmq.UploadFile{Name: "abandoned", Version: "1", Size: 1 << 20, SHA256: strings.Repeat("0", 64)}
	s.SignIn().Call("POST", "/orgs/"+s.Org+"/artifact-uploads", abandoned, nil)
	compare(t, run(t, s, "upload.mjs", map[string]any{"org": s.Org}), map[string]string{"offsets": `["0","100000"]`, "poll": "200"})
}
