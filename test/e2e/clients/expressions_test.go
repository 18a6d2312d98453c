package clients

import "testing"

// What the tests of our expressions expect is what the reference implementation does.
func TestExpressions(t *testing.T) {
	t.Parallel()
	node(t, start(t), map[string]any{"file": "../../../internal/device/jsonata/testdata/reference.json"}, "expressions.mjs").check(map[string]string{"cases": `true`, "wrong": `[]`})
}
