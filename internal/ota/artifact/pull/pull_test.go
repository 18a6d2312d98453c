package pull

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
)

// The server cuts each answer off after three bytes.
func TestFileResumesAndVerifies(t *testing.T) {
	const image = "an-image-of-24-bytes-all"
	s := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var from int
		_, _ = fmt.Sscanf(r.Header.Get("Range"), "bytes=%d-", &from)
		w.Header().Set("Content-Length", fmt.Sprint(len(image)-from))
		w.WriteHeader(http.StatusPartialContent)
		_, _ = io.WriteString(w, r.URL.RawQuery[from:from+3])
	}))
	defer s.Close()
	digest, size, _ := Digest(strings.NewReader(image))
	for served, want := range map[string]error{image: nil, strings.ToUpper(image): ErrMismatch} {
		dir := t.TempDir()
		req, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, s.URL+"?"+served, nil)
		err := File(s.Client(), req, dir+"/file", size, digest)
		got, _ := os.ReadFile(dir + "/file")
		if left, _ := os.ReadDir(dir); !errors.Is(err, want) || err == nil && string(got) != image || err != nil && len(left) > 0 {
			t.Errorf("%s: %v, with %q in %v", served, err, got, left)
		}
	}
}
