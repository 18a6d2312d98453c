package decoder

import (
	"context"
	"fmt"
	"io/fs"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/bufbuild/protocompile"
	"github.com/bufbuild/protocompile/parser/fastscan"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/safetext"
)

// These limits keep the libraries' work in proportion to the size of a schema or a payload.
const (
	maxDeclarations  = 10_000 // each stores its full name
	maxPublicImports = 10     // a name is looked up along every path of them
	maxDots          = 200    // in one statement; each part of an option's name is a recursion
	maxOneof         = 256    // setting one member clears all others
)

// IsStandard reports whether an import is one of Protobuf's own files, which are built in.
func IsStandard(name string) bool { return strings.HasPrefix(name, "google/protobuf/") }

// Imports returns the files that a .proto file imports.
func Imports(text string) (names []string) {
	result, _ := fastscan.Scan("", strings.NewReader(text)) // the compiler has better words for a mistake
	for _, imported := range result.Imports {
		names = append(names, imported.Path)
	}
	return names
}

func compileProtobuf(d Definition) (_ format, err error) {
	defer refusePanic(&err, "the schema is malformed")
	var files []protoreflect.FileDescriptor
	if d.DescriptorSet != "" {
		files, err = readDescriptorSet(d.DescriptorSet)
	} else {
		files, err = compileFiles(d.Files)
	}
	if err != nil {
		return nil, err
	}
	var all []protoreflect.MessageDescriptor
	for _, file := range files {
		all = appendMessages(all, file.Messages())
	}
	for _, m := range all {
		for i := range m.Oneofs().Len() {
			if m.Oneofs().Get(i).Fields().Len() > maxOneof {
				return nil, invalid("a oneof of %s has more than %d fields", m.Name(), maxOneof)
			}
		}
	}
	message, err := findMessage(all, strings.TrimPrefix(d.Message, "."))
	return protobuf{message}, err
}

// refusePanic, when deferred, turns a panic into an error. Protobuf's reflection panics on some malformed input.
func refusePanic(err *error, reason string) {
	if cause := recover(); cause != nil {
		*err = errs.Wrap(errs.Invalid, fmt.Errorf("protobuf: %v", cause), reason)
	}
}

func appendMessages(all []protoreflect.MessageDescriptor, list protoreflect.MessageDescriptors) []protoreflect.MessageDescriptor {
	for i := range list.Len() {
		m := list.Get(i)
		all = appendMessages(append(all, m), m.Messages())
	}
	return all
}

// findMessage returns the message with the given full name, or the only one whose name ends with it.
func findMessage(all []protoreflect.MessageDescriptor, name string) (protoreflect.MessageDescriptor, error) {
	var found []protoreflect.MessageDescriptor
	var names []string
	for _, m := range all {
		full := string(m.FullName())
		if m.IsMapEntry() || IsStandard(m.ParentFile().Path()) {
			continue
		}
		if full == name {
			return m, nil
		}
		if name == "" || strings.HasSuffix(full, "."+name) {
			found = append(found, m)
		}
		names = append(names, full)
	}
	if len(found) == 1 {
		return found[0], nil
	}
	if len(names) == 0 {
		return nil, invalid("the schema declares no message")
	}
	slices.Sort(names)
	choices := safetext.Line(strings.Join(names, ", "), 400)
	if len(found) == 0 {
		return nil, invalid("message: the schema has no %.100q; name the one that the devices send: %s", name, choices)
	}
	return nil, invalid("message must name the one that the devices send: %s", choices)
}

// compileFiles compiles .proto files. Imports resolve only to each other and to the built-in files, never to the disk.
func compileFiles(sources map[string]string) ([]protoreflect.FileDescriptor, error) {
	names := slices.Sorted(maps.Keys(sources))
	var size schemaSize
	for _, name := range names {
		if !fs.ValidPath(name) || !safetext.IsLine(name, maxName) {
			return nil, invalid("files: %.60q must be a relative name such as common/units.proto", name)
		}
		size.addSource(sources[name])
	}
	if err := size.check("files"); err != nil {
		return nil, err
	}
	find := func(name string) (protocompile.SearchResult, error) {
		text, ok := sources[name]
		if !ok {
			return protocompile.SearchResult{}, fmt.Errorf("the import %q is not among the files", name)
		}
		return protocompile.SearchResult{Source: strings.NewReader(text)}, nil
	}
	compiler := protocompile.Compiler{Resolver: protocompile.WithStandardImports(protocompile.ResolverFunc(find)), MaxParallelism: 1}
	compiled, err := compiler.Compile(context.Background(), names...)
	if err != nil && newerEdition.MatchString(strings.Join(slices.Collect(maps.Values(sources)), "\n")) {
		return nil, invalid("files: editions after 2023 need a descriptor set; make one with protoc --include_imports --descriptor_set_out=FILE, " +
			"and give it with --descriptor-set")
	}
	if err != nil {
		return nil, invalid("files: %s", safetext.Line(err.Error(), 400))
	}
	// The compiler's descriptors search a list for each field of a payload. Google's have an index.
	set := &descriptorpb.FileDescriptorSet{}
	for _, file := range compiled {
		addWithImports(set, file)
	}
	return link(set, "files")
}

var newerEdition = regexp.MustCompile(`\bedition\s*=\s*["']20(?:2[4-9]|[3-9]\d)["']`)

// addWithImports adds a file and its imports to a set. The compiler has more of Protobuf's built-in files than the registry does.
func addWithImports(set *descriptorpb.FileDescriptorSet, file protoreflect.FileDescriptor) {
	if slices.ContainsFunc(set.File, func(f *descriptorpb.FileDescriptorProto) bool { return f.GetName() == file.Path() }) {
		return
	}
	set.File = append(set.File, protodesc.ToFileDescriptorProto(file))
	for i := range file.Imports().Len() {
		addWithImports(set, file.Imports().Get(i).FileDescriptor)
	}
}

func readDescriptorSet(text string) ([]protoreflect.FileDescriptor, error) {
	const field = "descriptor_set"
	raw, err := parseBase64(text)
	if err != nil || len(raw) > MaxSchema {
		return nil, invalid("%s must be at most %d bytes, in Base64", field, MaxSchema)
	}
	set := &descriptorpb.FileDescriptorSet{}
	err = proto.UnmarshalOptions{RecursionLimit: 2 * maxDepth}.Unmarshal(raw, set)
	if err != nil || len(set.File) == 0 {
		return nil, invalid("%s cannot be read; make it with: protoc --include_imports --descriptor_set_out=FILE", field)
	}
	size := schemaSize{files: len(set.File)}
	for _, file := range set.File {
		file.SourceCodeInfo = nil
		size.publicImports += len(file.PublicDependency)
		size.addDescriptor(file.ProtoReflect(), 0)
	}
	if err := size.check(field); err != nil {
		return nil, err
	}
	return link(set, field)
}

// link resolves the names in a set, to which it adds the standard files that are missing. field is for errors.
func link(set *descriptorpb.FileDescriptorSet, field string) (files []protoreflect.FileDescriptor, err error) {
	for i := 0; i < len(set.File); i++ { // it grows
		for _, name := range set.File[i].Dependency {
			if slices.ContainsFunc(set.File, func(f *descriptorpb.FileDescriptorProto) bool { return f.GetName() == name }) {
				continue
			}
			standard, err := protoregistry.GlobalFiles.FindFileByPath(name)
			if err != nil || !IsStandard(name) {
				return nil, invalid("%s lacks the import %.130q; give protoc --include_imports", field, name)
			}
			set.File = append(set.File, protodesc.ToFileDescriptorProto(standard))
		}
	}
	linked, err := protodesc.NewFiles(set)
	if err != nil {
		return nil, invalid("%s: %s", field, safetext.Line(err.Error(), 400))
	}
	return slices.Collect(linked.RangeFiles), nil
}

// A schemaSize measures a schema before a library works on it.
type schemaSize struct {
	files, bytes, declarations, publicImports int // in all
	depth, name, dots                         int // the largest
}

// token matches comments and strings, so that their content does not count, and then words and punctuation.
var token = regexp.MustCompile(`//[^\n\x00]*|/\*(?s:.*?)(?:\*/|$)|"(?:\\.|[^"\\\n])*"?|'(?:\\.|[^'\\\n])*'?|\w+|[{}<>\[\];.]`)

func (s *schemaSize) addSource(text string) {
	s.files++
	s.bytes += len(text)
	if s.bytes > MaxSchema {
		return
	}
	depth, dots, lastWord := 0, 0, ""
	for _, t := range token.FindAllString(text, -1) {
		switch t[0] {
		case '/', '"', '\'':
		case '{', '<', '[':
			depth++
			s.depth = max(s.depth, depth)
			s.declarations++
		case '}', '>', ']':
			depth = max(depth-1, 0)
		case ';':
			dots = 0
			s.declarations++
		case '.':
			dots++
			s.dots = max(s.dots, dots)
		default:
			s.name = max(s.name, len(t))
			if lastWord == "import" && t == "public" {
				s.publicImports++
			}
			lastWord = t
		}
	}
}

func (s *schemaSize) addDescriptor(m protoreflect.Message, depth int) {
	s.declarations++
	s.depth = max(s.depth, depth-1) // a field is no further level
	for f, v := range m.Range {
		switch {
		case f.IsList() && f.Message() != nil:
			for i := range v.List().Len() {
				s.addDescriptor(v.List().Get(i).Message(), depth+1)
			}
		case f.Name() == "name" || f.Name() == "package":
			s.name = max(s.name, len(v.String()))
		}
	}
}

func (s *schemaSize) check(field string) error {
	for _, limit := range []struct {
		has, most int
		what      string
	}{
		{s.files, MaxFiles, "files"}, {s.bytes, MaxSchema, "bytes"}, {s.depth, maxDepth, "levels of nesting"},
		{s.declarations, maxDeclarations, "declarations"}, {s.publicImports, maxPublicImports, "public imports"},
		{s.name, maxName, "bytes in a name"}, {s.dots, maxDots, "dots in a statement"},
	} {
		if limit.has > limit.most {
			return invalid("%s: a schema may have %d %s, and this one has %d", field, limit.most, limit.what, limit.has)
		}
	}
	return nil
}
