package decoder

import (
	"slices"
	"testing"
)

// FuzzProtoFiles compiles two whole files, of any syntax, which may import each other. It also scans them for imports.
func FuzzProtoFiles(f *testing.F) {
	f.Add(`syntax = "proto3"; import public "b.proto"; import "google/protobuf/timestamp.proto";
		message M { p.B b = 1; google.protobuf.Timestamp t = 2; oneof o { int32 i = 3; } }`, `package p; message B { optional group G = 1 {} }`)
	f.Add(`edition = "2023"; import "b." 'proto'; option features.field_presence = IMPLICIT; message M { E e = 1 [(x) = 1]; enum E { Z = 0; } }`,
		`import "google/protobuf/descriptor.proto"; extend google.protobuf.FieldOptions { optional int32 x = 5000; } /* import "a.proto"; */`)
	f.Fuzz(func(t *testing.T, a, b string) {
		files := map[string]string{"a.proto": a, "b.proto": b}
		yieldsJSON(t, Definition{Files: files, Message: "M"}, "", []byte("\x0a\x00"))

		// The command line sends the files that Imports names, so it must find all that the compiler needs.
		scanned := Imports(a)
		compiled, err := compileFiles(files)
		if err != nil {
			return
		}
		for _, file := range compiled {
			for i := 0; file.Path() == "a.proto" && i < file.Imports().Len(); i++ {
				if name := file.Imports().Get(i).Path(); !slices.Contains(scanned, name) {
					t.Errorf("the import %q is not among %q", name, scanned)
				}
			}
		}
	})
}
