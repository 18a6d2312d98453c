package clients

import "testing"

// Programs that are made from the API's document work only if it is sound.
func TestAPIDocument(t *testing.T) {
	t.Parallel()
	s := start(t)
	node(t, s, map[string]any{"https": s.HTTPSPort}, "document.mjs").check(map[string]string{"operations": `true`, "problems": `[]`})
}
