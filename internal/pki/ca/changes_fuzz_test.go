package ca

import (
	"encoding/json"
	"reflect"
	"testing"
)

// FuzzChange reads changes as another process sends them. What is read is written
// again as the same.
func FuzzChange(f *testing.F) {
	f.Add([]byte(`{"Seq":7,"Table":"ca_certificate","Key":"40","Row":{"serial":"40","org":null,"kind":-1,"on":true,"key_hash":{"bytes":"AAE="}}}`))
	f.Add([]byte(`{"Seq":8,"Table":"ca_authority","Key":"41","Row":null}`))
	f.Add([]byte(`{"Row":{"x":1.5,"y":[],"z":{"bytes":null}}}`))
	f.Fuzz(func(t *testing.T, b []byte) {
		var x, y Change
		if json.Unmarshal(b, &x) != nil {
			return
		}
		for name, v := range x.Row {
			switch v.V.(type) {
			case nil, int64, string, bool, []byte:
			default:
				t.Fatalf("column %q holds a %T", name, v.V)
			}
		}
		again, err := json.Marshal(x)
		if err != nil {
			t.Fatal(err)
		}
		if err := json.Unmarshal(again, &y); err != nil || !reflect.DeepEqual(x, y) {
			t.Fatalf("%s was written as %s (%v)", b, again, err)
		}
	})
}
