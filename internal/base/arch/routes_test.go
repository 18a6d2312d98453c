package arch

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// A route that is added to the mux directly is not in the OpenAPI document, and must authenticate
// its callers itself. All of those stand in routes.go, where they can be reviewed together.
func TestRoutesInOnePlace(t *testing.T) {
	route := regexp.MustCompile(`mux\.Handle(Func)?\(`)
	files, err := filepath.Glob("../../web/api/*.go")
	if err != nil || len(files) == 0 {
		t.Fatal(files, err)
	}
	for _, file := range files {
		name := filepath.Base(file)
		if strings.HasSuffix(name, "_test.go") || name == "handle.go" { // which defines the verbs
			continue
		}
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		if got, want := route.Match(text), strings.HasPrefix(name, "routes"); got != want {
			t.Errorf("%s declares routes: %v, want %v", file, got, want)
		}
	}
}
