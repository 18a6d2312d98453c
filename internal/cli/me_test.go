package cli

import (
	"bytes"
	"io"
	"testing"

	"github.com/keepmq/keepmq/client"
)

// Each recovery code has a line of its own: they are shown once, to be copied.
func TestPrintRecovery(t *testing.T) {
	var out bytes.Buffer
	e := newEnv(nil, &out, io.Discard)
	if err := e.printRecovery(client.RecoveryCodes{RecoveryCodes: []string{"ABCD-EFGH", "2345-6789"}}); err != nil {
		t.Fatal(err)
	}
	if got := out.String(); got != "ABCD-EFGH\n2345-6789\n" {
		t.Errorf("printed %q", got)
	}
}
