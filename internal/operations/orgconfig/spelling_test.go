package orgconfig

import (
	"errors"
	"testing"

	"go.yaml.in/yaml/v3"
)

func TestBadIndentationNamesItsBlock(t *testing.T) {
	const text = "# a fleet\ngroups:\n  - id: a\n   name: b\n"
	err := explainSyntax(text, yaml.Unmarshal([]byte(text), new(yaml.Node)))
	if at, ok := errors.AsType[*lineError](err); !ok || at.line != 3 {
		t.Errorf("got %#v, want line 3", err)
	}
}

func TestTextsStayTextsInOldYAML(t *testing.T) {
	for text, want := range map[string]bool{"y": true, "N": true, "22:00": true, "1:30:15.5": true, "pump:1": false, "22:00-06:00": false} {
		if quoted := stringNode(text).Style == yaml.DoubleQuotedStyle; quoted != want {
			t.Errorf("%s is quoted: %t", text, quoted)
		}
	}
}

func TestReferenceStaysOnAWindowsShare(t *testing.T) {
	r, _ := referenceOf("//server/share/fleet.yaml", nodeOf([]byte(`{"file": "ca.pem"}`)))
	if r.name != "//server/share/ca.pem" {
		t.Errorf("it is looked for at %s", r.name)
	}
}
