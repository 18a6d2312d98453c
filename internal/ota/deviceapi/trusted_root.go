package deviceapi

import (
	"net/http"
	"strconv"
	"strings"
)

// trustedRoot returns the version of the root that the sender of a request for TUF
// metadata trusts, or 0. A TUF client asks for the root after its own, and the edge agent
// names its own in the query.
func trustedRoot(r *http.Request) int64 {
	if next, ok := strings.CutSuffix(r.PathValue("file"), ".root.json"); ok {
		version, _ := strconv.ParseInt(next, 10, 32)
		return max(version-1, 0)
	}
	version, _ := strconv.ParseInt(r.URL.Query().Get("root"), 10, 32)
	return version
}
