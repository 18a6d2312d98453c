package servercert

import (
	"crypto/tls"
	"testing"
)

func FuzzImport(f *testing.F) {
	f.Add([]byte(`{"Own":{"Chain":["AA=="],"Key":"AA=="},"Named":{"a":null}}`))
	f.Add([]byte(`{"Fallback":{},"Named":{"a":null}}`))
	f.Fuzz(func(t *testing.T, b []byte) {
		var c Copy
		_ = c.Import(b)
		if got, err := c.Get(&tls.ClientHelloInfo{ServerName: "a"}); err == nil && (got.Leaf == nil || got.PrivateKey == nil) {
			t.Error("an incomplete certificate is in use")
		}
	})
}
