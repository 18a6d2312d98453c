package arch

import (
	"go/ast"
	"slices"
	"strings"
	"testing"
)

// A profile only names first settings. These files create an organisation, or show the profile that it was created with.
var knowProfiles = []string{
	"internal/iam/profile/settings.go",
	"internal/iam/records/orgs.go",
	"internal/iam/orgs/orgs.go",
	"internal/iam/ledger/current.go",
	"internal/integration/compat/cloudmqtt/account.go",
	"internal/web/api/orgs.go",
	"internal/cli/org.go",
}

func TestNoCodeAsksForTheProfile(t *testing.T) {
	for _, file := range sourceFiles(t) {
		if isTestCode(file.path) || !below(file.path, "internal") || below(file.path, "internal/pki") || slices.Contains(knowProfiles, file.path) {
			continue
		}
		for node := range ast.Preorder(file.syntax) {
			if selected, ok := node.(*ast.SelectorExpr); ok && strings.HasPrefix(selected.Sel.Name, "Profile") {
				t.Errorf("%s uses %s; ask the client, the type or the organisation's TopicSettings", file.path, selected.Sel.Name)
			}
		}
	}
}
